name: [x]
topology: [stacked-3]
always: yes please
steps:
  - hold: [30s]
  - kill master2
  - expect: nodes
  - expect:
      - nodes: ready
      - within: 2m
  - expect: { nodes: ready }
    within: 2m
  - expect: { etcd: healthy, members: three, within: 1m }
  - kill: { on: master1 }
  - stop-service: etcd
  - partition: master3
  - block: { on: master3, ports: 6443 }
  - slow: 100ms
  - isolate:
