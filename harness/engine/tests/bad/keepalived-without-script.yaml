name: x
topology:
  extends: stacked-3-vip
  load-balancer: { keepalived: templates/keepalived.conf }
steps: [{ hold: 1s }]
