# mistake: kubelet is not enabled at boot
# area: Nodes
# report: [supergiant/control#949](https://github.com/supergiant/control/issues/949)
# scenario: kill-each-master
# twin: stacked-3
# cause: kubelet.*(disabled|not enabled|at boot)|enable kubelet
extends: stacked-3
workload:
  - sh-cgi
  - command: ssh -F "$SSH_CONFIG" master1 sudo systemctl disable kubelet
