name: x
topology: stacked-3
steps:
  - expect:
      nodes: ready
        within: 5m
