name: x
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/syntax.cfg }
steps: [{ hold: 1s }]
