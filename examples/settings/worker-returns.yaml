name: worker-returns
description: A worker is unplugged for a minute and a half. The run fails if its pod has moved away by then.
topology: workers.yaml
workload: one-pod.yaml
steps:
  - isolate: worker-of one-pod
  - hold: 90s
  - restore: chosen
  - expect: { deployment: one-pod, pods: 1, on: chosen, within: 2m }
