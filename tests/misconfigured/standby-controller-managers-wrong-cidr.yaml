# mistake: Standby controller managers have the wrong pod CIDR
# area: Control plane
# report: [kubernetes/kubernetes#75461](https://github.com/kubernetes/kubernetes/issues/75461) (the same setting and crash; kubernetes/kubernetes#82773 shows it after a leader change)
# scenario: kill-each-master
# twin: stacked-3
# cause: cluster.cidr
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/change-cluster-cidr.sh
