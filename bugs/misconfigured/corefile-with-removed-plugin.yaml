# mistake: The Corefile uses the removed `proxy` plugin, so running CoreDNS pods work but new ones crash
# report: [istio/istio.io#4715](https://github.com/istio/istio.io/issues/4715) (the same mistake and crash, without a reboot)
# scenario: kill-each-master
# twin: stacked-3
# cause: corefile|unknown directive
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/add-stub-zone.sh
