# yaml-language-server: $schema=schema/scenario.json
name: slow-member
description: |
  Throttles the disk of an etcd follower, and then the network of a follower.

  A failure means that one slow machine slows down the whole cluster, even though etcd has a quorum without it. Look for
  slow requests in the etcd leader's log.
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
