# yaml-language-server: $schema=schema/scenario.json
name: kubelet-stopped
description: |
  Stops the kubelet on a random master. The node becomes NotReady, but its containers keep running, so etcd and the API
  must stay available.

  A failure means that a kubelet upgrade or crash disrupts the control plane, or that Kubernetes does not detect it.
topology: stacked-3
always:
  - api: { outage-below: 10s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop-service: { service: kubelet, on: one-master }
  - expect: { node: chosen, is: not-ready, within: 90s }
  - hold: { etcd: healthy, for: 10s }
  - expect: { cluster: working, within: 1m }
  - restore: chosen
  - expect: { nodes: ready, within: 1m }
