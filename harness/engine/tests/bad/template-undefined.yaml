name: x
topology:
  extends: stacked-3
  load-balancer: { template: templates/undefined.cfg }
steps: [{ hold: 1s }]
