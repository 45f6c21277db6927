name: x
topology: stacked-3
steps:
  - hold: 30
  - hold: -5s
  - hold: 0s
  - hold: 25h
  - hold: 1e9h
  - hold: soon
  - hold: 30 s
  - hold: 99999999999999999999s
