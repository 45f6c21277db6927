# mistake: kubelet's resolv.conf is missing after a reboot
# area: Nodes
# report: [kubernetes-sigs/kubespray#5689](https://github.com/kubernetes-sigs/kubespray/issues/5689)
# scenario: kill-master2
# twin: stacked-3
# cause: resolvConf|resolv-conf|/run/systemd/resolve|systemd-resolved|resolv\.conf.*(no such file|missing|not exist|gone)
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/move-resolv-conf.sh master2
