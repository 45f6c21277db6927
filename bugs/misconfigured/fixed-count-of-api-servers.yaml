# mistake: The `master-count` endpoint reconciler keeps a dead API server in the `kubernetes` Service
# report: [kubernetes/kubernetes#56477](https://github.com/kubernetes/kubernetes/issues/56477)
# scenario: kill-each-master
# twin: stacked-3
# cause: endpoint-reconciler-type|master-count|apiserver-count
extends: stacked-3
kubernetes:
  kubeadm:
    - apiServer: { extraArgs: { endpoint-reconciler-type: master-count, apiserver-count: "3" } }
