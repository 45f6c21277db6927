# yaml-language-server: $schema=schema/scenario.json
name: kill-each-node
description: |
  Powers off and restarts each machine in turn, including load balancers and external etcd members, while probing
  every Ingress, HTTPRoute and exposed Service.

  A failure means that a site depends on one machine. Some requests may fail until Kubernetes notices the loss, which
  the report's table shows.
topology: stacked-3
always:
  - sites: { outage-below: 40s }  # with two pods, half fail until the node is NotReady
repeat: per-machine
keep-going: true
steps:
  - kill: next-machine
  - expect: { node: chosen, is: not-ready, within: 3m }
  - expect: { outages: over, within: 8m }
  - start: chosen
  - expect: { cluster: working, within: 5m }
