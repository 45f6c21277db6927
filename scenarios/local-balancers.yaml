# yaml-language-server: $schema=schema/scenario.json
name: local-balancers
description: |
  Each worker has its own balancer, as in clusters of kubespray. The master that built the cluster loses power and comes back.

  A failure means that a worker lost the API for too long, or that a node still depends on that one master.
topology: stacked-3-local-balancers
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }  # on each worker, through its own balancer
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: master1
  - expect: { node: master1, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: master1
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
