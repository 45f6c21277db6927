# mistake: A dead node counts as ready for five minutes
# report: [openshift/cluster-kube-controller-manager-operator#212](https://github.com/openshift/cluster-kube-controller-manager-operator/pull/212)
# scenario: kill-each-master
# twin: stacked-3
# cause: node-monitor-grace-period
extends: stacked-3
kubernetes:
  kubeadm:
    - controllerManager: { extraArgs: { node-monitor-grace-period: 5m } }
