name: explore
always:
  - api: { outage-below: 30s }
  - writes: { none-lost: true }
  - containers: { none-crashed: true }
steps:
  - expect: { nodes: ready, within: 5m }
