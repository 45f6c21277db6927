# mistake: All kubelets connect only to the first master
# area: Nodes
# report: [kubernetes/kubeadm#1955](https://github.com/kubernetes/kubeadm/issues/1955)
# scenario: kill-each-master
# twin: parts/healthy-clients.yaml
# cause: kubelet\.conf|kubelet.*(connect|talk|use).*(master1|\.10:6443)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/point-kubelet.sh master2 master3
