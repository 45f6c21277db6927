name: X
topology: stacked-3
steps:
  - hold: 1s
