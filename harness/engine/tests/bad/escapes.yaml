name: x
"\e[31mred": 1
topology: stacked-3
steps:
  - hold: 1s
