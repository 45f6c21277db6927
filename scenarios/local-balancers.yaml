# yaml-language-server: $schema=schema/scenario.json
name: local-balancers
description: |
  Powers off and restarts the first master in a Kubespray-style cluster, where each worker runs its own load balancer.

  A failure means that a worker could not reach the API for too long, or that a node depends on the first master.
topology: stacked-3-local-balancers
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }  # on each worker, via its local load balancer
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: master1
  - expect: { node: master1, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: master1
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
