name: x
topology: stacked-3
steps:
  - fill-disk: { on: master1, leave: 1GiB }
  - fill-disk: { on: master1, leave: 384MiB }
  - slow-disk: { on: master1, rate: 1TiB }
  - slow: { on: master1, delay: 2s }
  - slow: { on: master1, delay: 0ms }
  - slow: { on: master1, loss: 0% }
  - block: { on: master1, ports: [6443, 6443] }
  - skew-clock: { on: master1, by: 0s }
