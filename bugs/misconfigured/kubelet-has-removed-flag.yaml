# mistake: The flags of kubelet have one that this release no longer knows, and kubelet has not restarted since
# report: [replicatedhq/kURL#4451](https://github.com/replicatedhq/kURL/pull/4451) (the same flag and error, but seen at the restart of an upgrade)
# scenario: kill-each-master
# twin: stacked-3
# cause: unknown flag|--container-runtime([^-]|$)|kubeadm-flags\.env
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/add-kubelet-flag.sh master1
