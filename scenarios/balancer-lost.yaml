# yaml-language-server: $schema=schema/scenario.json
name: balancer-lost
description: |
  Powers off the only load balancer, then restarts it. The API is unreachable in between.

  A failure means that etcd depends on the load balancer, or that the cluster does not recover afterwards. Kubelets also
  connect through the load balancer, so an outage of more than 40 s makes every node NotReady.
topology: stacked-3
always:
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: balancer
  - expect: { api: unreachable, within: 30s }
  - hold: { etcd: healthy, for: 10s }
  - start: balancer
  - expect: { api: reachable, within: 30s }
  - expect: { nodes: ready, within: 1m }
  - expect: { etcd: healthy, within: 1m }
  - expect: { api: balanced, within: 30s }
