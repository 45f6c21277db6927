name: x
topology:
  extends: stacked-3
  load-balancer: { keepalived: templates/keepalived.conf }
steps:
  - stop-service: { service: nginx, on: balancer }
