# yaml-language-server: $schema=schema/scenario.json
name: one-way-partition
description: |
  The etcd leader can hear the other masters, but they cannot hear it. Later, the etcd ports of another member are
  blocked from outside.

  A failure means that half a network failure is worse than a whole one: the other members kept waiting for a leader
  that they could not hear, two members believed that they were the leader, or the member disturbed the cluster when
  it came back. Firewalls, broken optics and asymmetric routes cause such failures, and health checks often miss
  them.
# The default topology, stacked-3, fails this: its balancer only checks the port, so it keeps sending requests to the
# master without etcd. To see that, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the balancer closes them
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - partition: { on: etcd-leader, from: other-masters, direction: out }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 20s
  # A pod of the DNS that watches this API server misses new Services for minutes: see finding 15.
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
