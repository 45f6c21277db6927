name: x
topology: stacked-3
steps:
  - expect: { node: master2, is: ready }
