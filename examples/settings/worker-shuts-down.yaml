name: worker-shuts-down
description: Shuts down the worker that runs an application's only pod, without draining it first.
topology: workers.yaml
workload: one-pod.yaml
always:
  - http: { url: "http://master1:30082/", outage-below: 10m }
steps:
  - stop: worker-of one-pod
  - expect: { deployment: one-pod, pods: 1, on: workers except chosen, within: 8m }
