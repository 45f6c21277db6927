name: fuzz
topology: { extends: stacked-3, load-balancer: { haproxy: haproxy.cfg } }
steps:
  - hold: 1s
