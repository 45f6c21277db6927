name: worker-shuts-down
description: The worker with the only pod of an application is shut down without a drain.
topology: workers.yaml
workload: one-pod.yaml
always:
  - http: { url: "http://master1:30082/", outage-below: 10m }
steps:
  - stop: worker-of one-pod
  - expect: { deployment: one-pod, pods: 1, on: workers except chosen, within: 8m }
