# mistake: A fail-closed admission webhook for pods has only one replica
# area: Workloads
# report: [gke-labs/pod-migration#16](https://github.com/gke-labs/pod-migration/issues/16)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: pods\.policy\.test|webhook.*policy|failurePolicy
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/install-webhook.sh 1
