name: x
topology:
  extends: stacked-3-workers
  load-balancer: { on: workers }
steps: [{ hold: 1s }]
