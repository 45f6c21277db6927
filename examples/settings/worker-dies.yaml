name: worker-dies
description: Powers off the worker that runs an application's only pod. The application is down until the pod is replaced.
topology: workers.yaml
workload: one-pod.yaml
always:
  - http: { url: "http://master1:30082/", outage-below: 10m }
steps:
  - kill: worker-of one-pod
  - expect: { deployment: one-pod, pods: 1, on: workers except chosen, within: 8m }
