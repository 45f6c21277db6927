# yaml-language-server: $schema=schema/scenario.json
name: isolated-leader
description: |
  Disconnects the network cable of the master that runs the etcd leader, then reconnects it. Unlike a powered-off
  master, a disconnected one keeps running and returns with a stale view of the cluster.

  A failure means that the cluster does not survive a dead switch port: etcd did not elect a new leader, the load
  balancer kept sending requests to the disconnected master, or the master did not recover.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - isolate: etcd-leader
  - expect: { not: { etcd: healthy }, within: 30s }
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { api: reachable, within: 10s }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  # Recovery can take minutes, because the kubelet may be restarting this master's API server.
  - expect: { nodes: ready, within: 4m }
  - expect: { etcd: healthy, within: 1m }
