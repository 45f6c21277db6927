# mistake: kubelet's configuration has a removed flag, which takes effect at the next restart
# report: [replicatedhq/kURL#4451](https://github.com/replicatedhq/kURL/pull/4451) (the same flag and error, during an upgrade)
# scenario: kill-each-master
# twin: stacked-3
# cause: unknown flag|--container-runtime([^-]|$)|kubeadm-flags\.env
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-kubelet-flag.sh master1
