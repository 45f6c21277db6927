name: x
topology: stacked-3
steps:
  - stop-service: { service: etc, on: master2 }
