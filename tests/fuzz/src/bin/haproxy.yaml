name: fuzz
topology: { extends: stacked-3, load-balancer: { template: haproxy.cfg } }
steps:
  - hold: 1s
