# yaml-language-server: $schema=schema/scenario.json
name: kill-master2
description: |
  A master loses power and comes back.

  A failure means that a single master is a single point of failure: clients lost the API for too long, the cluster
  did not notice the loss, or the master did not recover by itself. A power cut, a kernel panic or a hypervisor
  crash will then wake someone up at night.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - kill: master2
  - expect: { node: master2, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: master2
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - expect: { api: balanced, within: 30s }
