# mistake: HAProxy has no health checks for the API servers
# area: Load balancers
# report: [kubernetes-sigs/kubespray#5663](https://github.com/kubernetes-sigs/kubespray/issues/5663)
# scenario: kill-each-master
# twin: stacked-3
# cause: (haproxy|balancer).*(check|still sends)
# check: the server has no health check
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/remove-checks.sh balancer
