name: x
topology: stacked-3
steps:
  - kill: []
  - kill: [master1, master1]
  - kill: [masters]
  - kill: 3
  - kill: { machine: master1 }
  - kill: [one-master]
  - kill: etcd-leadr
  - stop-service: { service: haproxy, on: one-master }
  - hold: { nodes: ready, within: 10s }
  - expect: { not: { not: { nodes: ready } }, within: 10s }
