# mistake: The Corefile uses a removed plugin, so new CoreDNS pods crash
# area: Networking and DNS
# report: [istio/istio.io#4715](https://github.com/istio/istio.io/issues/4715) (the same mistake and crash, without a reboot)
# scenario: kill-each-master
# twin: stacked-3
# cause: corefile|unknown directive
extends: stacked-3
workload:
  - sh-cgi
  - command: parts/add-stub-zone.sh
