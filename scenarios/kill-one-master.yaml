# yaml-language-server: $schema=schema/scenario.json
name: kill-one-master
description: |
  Powers off a random master, then restarts it.

  A failure means that one master is a single point of failure: the API was unavailable for too long, the cluster did
  not detect the loss, or the master did not recover automatically. In production, a power loss, kernel panic or
  hypervisor crash would then require manual intervention.
topology: stacked-3                 # three masters with etcd, behind a load balancer
always:                             # invariants that must hold throughout the run
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }     # no acknowledged API write is lost
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: one-master                # cut the power
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
