name: master-unplugged
description: Isolates a master. Requests routed to it fail until the load balancer marks it as down.
topology: stacked-3-readyz
steps:
  - isolate: not-etcd-leader
  - hold: 15s
