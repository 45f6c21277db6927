name: x
topology: staked-3
always:
  - api: { outage-below: 15 }
steps:
  - hold: 30
  - kill: etcd-leadr
  - kill: [masters]
  - stop-service: { service: etdc, on: master1 }
  - fill-disk: { on: balancer }
