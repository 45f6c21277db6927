name: master-freezes
description: A master freezes behind a TCP check. Only the timeouts of the balancer end the connections to it.
topology: stacked-3
steps:
  - pause: not-etcd-leader
  - hold: 30s
