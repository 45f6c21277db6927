name: x
topology: stacked-3
steps:
  - stop-service: { name: kubelet, on: master2 }
  - run: { cmd: ./replace.sh, within: 1m }
  - expect: { node: master2, state: ready, within: 1m }
  - expect: { node: master2, ready: true, within: 1m }
  - hold: { api: reachable, 30s }
  - hold: { for: 20s }
  - kill: { service: kubelet, on: master1 }
  - kill: kubelet
  - kill: one-master
    as: victim
  - expect: { nodes: ready }
    within: 5m
  - partition: { on: master1, to: master2 }
  - expect: { pods: running, within: 1m }
  - expect: { nodes: not-ready, within: 1m }
