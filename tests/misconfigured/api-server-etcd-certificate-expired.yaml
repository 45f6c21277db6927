# mistake: An API server's etcd client certificate has expired
# area: Control plane
# report: [kubernetes/kops#12620](https://github.com/kubernetes/kops/issues/12620) (the same certificate, with kops)
# scenario: kill-each-master
# twin: stacked-3
# cause: etcd-client.*expired|expired.*etcd-client|certificate.*etcd.*expired|etcd.*(expired certificate|certificate has expired)
extends: stacked-3
workload:
  - sh-cgi
  - { command: parts/on.sh parts/expire-etcd-client.sh master1, within: 8m }
