# yaml-language-server: $schema=schema/scenario.json
name: kill-one-master
description: |
  A random master loses power and comes back.

  A failure means that a single master is a single point of failure: clients lost the API for too long, the cluster
  did not notice the loss, or the master did not recover by itself. A power cut, a kernel panic or a hypervisor
  crash will then wake someone up at night.
topology: stacked-3                 # the cluster: three masters with etcd, behind a load balancer
always:                             # from the first step to the end
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }     # no acknowledged write to the API is lost
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: one-master                # cut the power
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
