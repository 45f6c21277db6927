# mistake: A running pod's PriorityClass was deleted
# area: Workloads
# report: [alphagov/gsp#843](https://github.com/alphagov/gsp/pull/843) (the same error, but the class was not yet created)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: priority.?class|business-critical
extends: stacked-3
workload:
  - sh-cgi
  - parts/orders.yaml
  - command: kubectl delete priorityclass business-critical
