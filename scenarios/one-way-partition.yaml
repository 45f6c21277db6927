# yaml-language-server: $schema=schema/scenario.json
name: one-way-partition
description: |
  Drops traffic from the etcd leader to the other masters, but not in the opposite direction. Then blocks incoming
  connections to a follower's etcd ports. Firewalls, faulty optics and asymmetric routes cause such one-way failures,
  and health checks often miss them.

  A failure means that the other members kept waiting for an unresponsive leader, that two members acted as leader, or
  that the member disrupted the cluster when it reconnected.
# This scenario fails on the default topology, whose TCP health check keeps sending requests to a master that has
# lost etcd. To reproduce that failure, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until HAProxy closes them
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - partition: { on: etcd-leader, from: other-masters, direction: out }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 20s
  # A DNS pod that is connected to this master's API server can miss new Services for minutes.
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  # This member can still open connections to the others, so it may stay healthy.
  - block: { on: not-etcd-leader, ports: [2379, 2380], direction: in }
  - hold: 15s
  - expect: { cluster: working, within: 2m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
