# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: leader-lost-after-heal
description: |
  Partitions an etcd follower, heals the partition, and stops the leader shortly afterward.

  The API is down until the remaining members elect a leader. This should take a second, but takes
  about 15 s since etcd 3.5, because members are slow to reconnect after a partition. A failure
  means that the election took even longer.
topology: stacked-3
always:
  - api: { connection: new, outage-below: 1m }   # a third fail during the partition, and all during the election
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - partition: { on: not-etcd-leader, from: other-masters }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 27s
  - restore: chosen
  # Waiting for etcd to become healthy here would hide the problem.
  - hold: 5s
  - stop-service: { service: etcd, on: etcd-leader }
  - hold: 15s
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
