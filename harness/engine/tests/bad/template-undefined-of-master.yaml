name: x
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/undefined-of-master.cfg }
steps: [{ hold: 1s }]
