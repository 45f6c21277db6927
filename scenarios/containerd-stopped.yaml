# yaml-language-server: $schema=schema/scenario.json
name: containerd-stopped
description: |
  containerd stops on one master. The containers keep running, so etcd stays healthy and the API answers. The node is
  NotReady in the meantime.

  A failure means that an upgrade or a crash of containerd takes down more than it should, or that nobody notices it.
topology: stacked-3
always:
  - api: { outage-below: 10s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop-service: { service: containerd, on: one-master }
  - expect: { node: chosen, is: not-ready, within: 90s }
  - hold: { etcd: healthy, for: 10s }
  - expect: { cluster: working, within: 1m }
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
