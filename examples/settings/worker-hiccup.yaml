name: worker-hiccup
description: A worker loses its network for half a minute. Kubernetes should not give up on it.
topology: workers.yaml
steps:
  - isolate: one-worker
  - hold: 30s
  - restore: chosen
  - hold: 10s
