name: x
topology: stacked-3
steps:
  - expect: { nodes: ready, with-in: 1m }
descripton: no
