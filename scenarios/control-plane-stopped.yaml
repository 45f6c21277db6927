# yaml-language-server: $schema=schema/scenario.json
name: control-plane-stopped
description: |
  The leading controller manager, the leading scheduler and one API server stop, one after the other. Each time,
  another master takes over.

  A failure means that a component has no replacement: its lease did not move, or the balancer kept sending requests
  to a stopped API server.
topology: stacked-3
always:
  - api: { outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop-service: { service: kube-controller-manager, on: controller-manager-leader }
  - expect: { cluster: working, within: 1m }
  - restore: chosen
  - stop-service: { service: kube-scheduler, on: scheduler-leader }
  - expect: { lease: kube-scheduler, is: moved, within: 1m }
  - expect: { cluster: working, within: 1m }
  - restore: chosen
  - stop-service: { service: kube-apiserver, on: one-master }
  - hold: { etcd: healthy, for: 20s }
  - expect: { cluster: working, within: 2m }
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
