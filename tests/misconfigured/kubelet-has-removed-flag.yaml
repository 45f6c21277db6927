# mistake: kubelet has an unsupported flag, so its next restart fails
# area: Nodes
# report: [replicatedhq/kURL#4451](https://github.com/replicatedhq/kURL/pull/4451) (the same flag and error, during an upgrade)
# scenario: kill-each-master
# twin: stacked-3
# cause: unknown flag|--container-runtime([^-]|$)|kubeadm-flags\.env
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-kubelet-flag.sh master1
