# mistake: The firewall's FORWARD policy returns to DROP after a reboot
# area: Networking and DNS
# report: [kubernetes/kubernetes#45022](https://github.com/kubernetes/kubernetes/issues/45022) (also charmed-kubernetes/bundle#502)
# scenario: kill-master2
# twin: stacked-3
# cause: forward.*(policy|drop)|(policy|drop).*forward|rules\.v4
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/on.sh parts/save-firewall.sh master2
