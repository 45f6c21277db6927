name: x
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/nowhere.cfg }
steps: [{ hold: 1s }]
