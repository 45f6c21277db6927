name: x
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/undefined.cfg }
steps: [{ hold: 1s }]
