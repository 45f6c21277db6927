name: x
topology: stacked-3
steps:
  - hold: 30
