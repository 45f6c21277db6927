name: x
topology: staked-3
steps:
  - hold: 1s
