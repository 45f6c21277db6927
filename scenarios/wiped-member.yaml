# yaml-language-server: $schema=schema/scenario.json
name: wiped-member
description: |
  One etcd member loses its data and is replaced by a new one, the way an operator would do it. Then the same
  happens to the leader.

  A failure means that losing a disk takes down more than one member, or that the cluster did not accept the
  replacement. Do not rebuild masters in place until this passes.
# The default topology, stacked-3, fails this: its balancer only checks the port, so it keeps sending requests to the
# master without etcd. To see that, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the balancer closes them
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - wipe: not-etcd-leader
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 20s
  # A pod of the DNS that watches this API server misses new Services for minutes: see finding 15.
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - wipe: etcd-leader
  - expect: { api: reachable, within: 30s }
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
