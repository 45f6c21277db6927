# yaml-language-server: $schema=schema/scenario.json
name: control-plane-stopped
description: |
  Stops the active controller manager, the active scheduler and one API server, one at a time. Another master must take
  over in each case.

  A failure means that a component did not fail over: its Lease did not move, or the load balancer kept sending requests
  to the stopped API server.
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
