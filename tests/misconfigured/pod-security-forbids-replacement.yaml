# mistake: Pod Security rejects the replacement for a running pod
# area: Workloads
# report: [SREGym/SREGym#887](https://github.com/SREGym/SREGym/issues/887) (the same mistake as a benchmark problem; redhat-developer/gitops-operator#774 found it in a review)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: pod.?security
extends: stacked-3
workload:
  - sh-cgi
  - parts/ledger.yaml
  - command: kubectl label --overwrite namespace ledger pod-security.kubernetes.io/enforce=restricted
