name: x
topology:
  extends: stacked-3
  load-balancer: { template: templates/nowhere.cfg }
steps: [{ hold: 1s }]
