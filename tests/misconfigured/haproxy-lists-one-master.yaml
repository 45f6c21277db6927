# mistake: HAProxy lists only the first master
# area: Load balancers
# report: [vitobotta/hetzner-k3s#61](https://github.com/vitobotta/hetzner-k3s/issues/61) (similar: clients reach only the first master, but without HAProxy)
# scenario: kill-each-master
# twin: stacked-3
# cause: (haproxy|balancer|backend).*(only (one|1|master1|k8s-master-0|[0-9.]+\.10)|(single|one|1) (api )?(server|master|backend)|(lists|knows|has|names) only|only (lists|knows|has|names|sends)|(not|n.t) (list|know|name|include|have).*master[23]|(missing|lacks).*master[23])|master[23].*(not in|missing).*(haproxy|balancer|backend)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/remove-servers.sh balancer
