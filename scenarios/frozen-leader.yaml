# yaml-language-server: $schema=schema/scenario.json
name: frozen-leader
description: |
  Freezes the master that runs the etcd leader until all of its leases have expired, then resumes it. Slow storage, live
  migration and VM snapshots can cause such pauses.

  A failure means that one paused machine takes down the cluster, or that the master still acts as the leader after it
  resumes.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 1m }   # a third hang, because a frozen master passes the TCP check
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - pause: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 2m }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, within: 1m }
