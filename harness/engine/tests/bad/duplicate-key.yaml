name: x
name: y
topology: stacked-3
steps:
  - expect: { nodes: ready, within: 1m, within: 2m }
