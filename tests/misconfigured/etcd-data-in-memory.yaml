# mistake: An etcd member keeps its data on a tmpfs
# area: etcd
# report: [etcd-io/etcd#12483](https://github.com/etcd-io/etcd/issues/12483)
# scenario: kill-each-master
# twin: stacked-3
# cause: tmpfs|/var/lib/etcd|etcd.*(lost its data|empty data|cluster.id)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/move-etcd-data.sh master1
