base: &b {}
name: x
topology: stacked-3
steps:
  - expect: { <<: *b, nodes: ready, within: 1m }
