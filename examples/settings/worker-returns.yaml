name: worker-returns
description: Isolates a worker for 90 s. The run fails if its pod has been evicted by then.
topology: workers.yaml
workload: one-pod.yaml
steps:
  - isolate: worker-of one-pod
  - hold: 90s
  - restore: chosen
  - expect: { deployment: one-pod, pods: 1, on: chosen, within: 2m }
