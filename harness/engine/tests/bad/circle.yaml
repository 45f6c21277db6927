name: x
topology: circle-a
steps:
  - hold: 1s
