# mistake: Both CoreDNS pods run on the first master
# area: Networking and DNS
# report: [kubernetes/kubeadm#1657](https://github.com/kubernetes/kubeadm/issues/1657)
# scenario: kill-each-master
# twin: stacked-3
# cause: (coredns|kube-dns|dns pods).*master1|master1.*(coredns|kube-dns)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/gather-dns.sh
