name: worker-dies
description: The worker with the only pod of an application loses power. It is down until Kubernetes replaces the pod.
topology: workers.yaml
workload: one-pod.yaml
always:
  - http: { url: "http://master1:30082/", outage-below: 10m }
steps:
  - kill: worker-of one-pod
  - expect: { deployment: one-pod, pods: 1, on: workers except chosen, within: 8m }
