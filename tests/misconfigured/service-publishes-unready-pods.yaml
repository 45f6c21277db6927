# mistake: A Service routes requests to pods that are not ready
# area: Networking and DNS
# report: [kubernetes/kubernetes#124914](https://github.com/kubernetes/kubernetes/issues/124914)
# scenario: kill-each-master
# twin: parts/healthy-applications.yaml
# cause: publishNotReadyAddresses
extends: stacked-3
workload:
  - sh-cgi
  - parts/catalog.yaml
