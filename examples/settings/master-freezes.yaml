name: master-freezes
description: Pauses a master behind a TCP health check. Its open connections hang until the load balancer times them out.
topology: stacked-3
steps:
  - pause: not-etcd-leader
  - hold: 30s
