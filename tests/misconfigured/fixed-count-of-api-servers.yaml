# mistake: The `master-count` reconciler keeps routing to a dead API server
# area: Control plane
# report: [kubernetes/kubernetes#56477](https://github.com/kubernetes/kubernetes/issues/56477)
# scenario: kill-each-master
# twin: stacked-3
# cause: endpoint-reconciler-type|master-count|apiserver-count
extends: stacked-3
kubernetes:
  kubeadm:
    - apiServer: { extraArgs: { endpoint-reconciler-type: master-count, apiserver-count: "3" } }
