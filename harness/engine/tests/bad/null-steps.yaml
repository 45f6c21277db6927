name: x
topology: stacked-3
steps:
