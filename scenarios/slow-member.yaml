# yaml-language-server: $schema=schema/scenario.json
name: slow-member
description: |
  One etcd member writes to a slow disk, then one has a slow network.

  A failure means that the slowest machine slows everyone down: clients waited for a member that is not needed for a
  quorum. Look for slow requests in the log of the etcd leader.
topology: stacked-3
always:
  - api: { outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - slow-disk: { on: not-etcd-leader, rate: 256KiB }
  - hold: { api: reachable, for: 20s }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  - slow: { on: not-etcd-leader, rate: 1mbit }
  - hold: { api: reachable, for: 20s }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
