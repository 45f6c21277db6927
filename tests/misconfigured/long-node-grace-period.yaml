# mistake: A long node grace period keeps a dead node Ready for five minutes
# area: Control plane
# report: [openshift/cluster-kube-controller-manager-operator#212](https://github.com/openshift/cluster-kube-controller-manager-operator/pull/212)
# scenario: kill-each-master
# twin: stacked-3
# cause: node-monitor-grace-period
extends: stacked-3
kubernetes:
  kubeadm:
    - controllerManager: { extraArgs: { node-monitor-grace-period: 5m } }
