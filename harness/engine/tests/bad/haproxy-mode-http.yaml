name: haproxy-mode-http
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/mode-http.cfg }
steps:
  - kill: master1
