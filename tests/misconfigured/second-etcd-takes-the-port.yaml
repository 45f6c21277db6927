# mistake: An old etcd service starts at boot and takes the etcd pod's port
# area: etcd
# report: [kubernetes-retired/etcdadm#249](https://github.com/kubernetes-retired/etcdadm/issues/249) (similar: the same conflict, but the pod binds the port first)
# scenario: kill-master2
# twin: stacked-3
# cause: address already in use|etcd\.service|(port|:) ?23(79|80).*(in use|taken|held|occupied)|(another|second|other) (etcd|process|program).*23(79|80)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/enable-old-etcd.sh master2
