name: x
topology:
  extends: stacked-3
  load-balancer: { template: templates/syntax.cfg }
steps: [{ hold: 1s }]
