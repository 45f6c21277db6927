# yaml-language-server: $schema=schema/scenario.json
name: kill-etcd-leader
description: |
  Powers off the master that runs the etcd leader, then restarts it. The other members must elect a new leader.

  A failure means that the API was unavailable for longer than an election should take, that an acknowledged write was
  lost, or that the master did not recover automatically.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
