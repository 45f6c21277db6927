# mistake: etcd's election timeout delays a new leader by 30 to 60 s
# area: etcd
# report: [etcd-io/etcd#3118](https://github.com/etcd-io/etcd/issues/3118) (similar: excessive timeouts, with a different symptom)
# scenario: kill-each-master
# twin: stacked-3
# cause: election.timeout
extends: stacked-3
kubernetes:
  kubeadm:
    - etcd: { local: { extraArgs: { heartbeat-interval: "3000", election-timeout: "30000" } } }
workload:
  - sh-cgi
  - command: parts/on.sh parts/lead-etcd.sh master1
