# mistake: A ResourceQuota leaves no room to replace a pod on a dead node
# area: Workloads
# report: [kubernetes/kubernetes#113293](https://github.com/kubernetes/kubernetes/issues/113293)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: exceeded quota|resource ?quota|quota.*billing
extends: stacked-3
workload:
  - sh-cgi
  - parts/billing.yaml
