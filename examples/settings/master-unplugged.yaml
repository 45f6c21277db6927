name: master-unplugged
description: A master stops answering. Requests to it fail until the balancer gives up on it.
topology: stacked-3-readyz
steps:
  - isolate: not-etcd-leader
  - hold: 15s
