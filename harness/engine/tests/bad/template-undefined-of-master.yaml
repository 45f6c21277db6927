name: x
topology:
  extends: stacked-3
  load-balancer: { template: templates/undefined-of-master.cfg }
steps: [{ hold: 1s }]
