name: master-loses-etcd
description: A master keeps running without its etcd. The balancer has to notice that.
topology: stacked-3
steps:
  - stop-service: { service: etcd, on: not-etcd-leader }
  - hold: 30s
