# yaml-language-server: $schema=schema/scenario.json
name: external-etcd
description: |
  Tests a cluster with three dedicated etcd machines. Powers off the etcd leader, kills the etcd process on a follower,
  and then powers off one of the two masters, recovering after each fault.

  A failure means that the cluster does not survive the loss of one machine: the API was unavailable for too long, or a
  machine did not recover automatically.
topology: external-etcd
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - kill: etcd-leader
  - hold: 20s
  - expect: { cluster: working, within: 2m }
  - start: chosen
  - expect: { etcd: healthy, within: 1m }
  - kill-service: { service: etcd, on: not-etcd-leader }
  - expect: { etcd: healthy, within: 1m }
  - kill: one-master
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
