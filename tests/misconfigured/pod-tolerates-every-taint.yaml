# mistake: A pod tolerates every taint, so it stays on a dead node
# area: Workloads
# report: [rancher/rancher#24636](https://github.com/rancher/rancher/issues/24636)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: tolerat
extends: stacked-3
workload:
  - sh-cgi
  - parts/portal.yaml
