name: haproxy-mode-http
topology:
  extends: stacked-3
  load-balancer: { template: templates/mode-http.cfg }
steps:
  - kill: master1
