name: x
topology: stacked-3
steps:
  - kill: master1
    start: master1
  - expect: { nodes: ready, api: reachable, within: 1m }
  - {}
