name: haproxy-literal-addresses
topology:
  extends: stacked-3
  load-balancer: { haproxy: templates/literal-addresses.cfg }
steps:
  - kill: master1
