name: worker-hiccup
description: Isolates a worker for 30 s. Kubernetes should not mark the node NotReady.
topology: workers.yaml
steps:
  - isolate: one-worker
  - hold: 30s
  - restore: chosen
  - hold: 10s
