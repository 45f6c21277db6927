# mistake: `--force-new-cluster` was left in an etcd manifest after a recovery
# area: etcd
# report: [etcd-io/etcd#14009](https://github.com/etcd-io/etcd/issues/14009) (similar: the same recovery, but the flag is not left behind)
# scenario: kill-each-master
# twin: stacked-3
# cause: force-new-cluster
extends: stacked-3
workload:
  - sh-cgi
  - { command: parts/recover-etcd.sh, within: 12m }
