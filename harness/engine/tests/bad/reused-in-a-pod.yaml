name: x
topology: stacked-3
always:
  - api: { outage-below: 30s, connection: reused, from: master1 }
steps:
  - expect: { nodes: ready, within: 5m }
