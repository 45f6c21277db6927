# mistake: containerd's CRI plugin will be disabled at the next restart
# area: Nodes
# report: [containerd/containerd#14121](https://github.com/containerd/containerd/issues/14121) (the same setting and error, without a reboot)
# scenario: kill-master2
# twin: stacked-3
# cause: disabled_plugins|(cri|config\.toml).*disabled|disabl.*\bcri\b|containerd.*unknown service runtime
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/disable-cri.sh master2
