name: master-loses-etcd
description: Stops etcd on one master. The load balancer should stop routing to that master's API server.
topology: stacked-3
steps:
  - stop-service: { service: etcd, on: not-etcd-leader }
  - hold: 30s
