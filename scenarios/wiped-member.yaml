# yaml-language-server: $schema=schema/scenario.json
name: wiped-member
description: |
  Deletes the data of an etcd follower, then replaces the member as an operator would. The scenario then repeats the
  procedure for the leader.

  A failure means that losing a disk takes down more than one member, or that the cluster did not accept the
  replacement. Do not rebuild masters in place until this scenario passes.
# This scenario fails on the default topology, whose TCP health check keeps sending requests to a master that has
# lost etcd. To reproduce that failure, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until HAProxy closes them
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - wipe: not-etcd-leader
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 20s
  # A DNS pod that is connected to this master's API server can miss new Services for minutes.
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - wipe: etcd-leader
  - expect: { api: reachable, within: 30s }
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
