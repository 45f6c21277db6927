# yaml-language-server: $schema=schema/scenario.json
name: isolated-leader
description: |
  The network cable of the master with the etcd leader is unplugged and plugged in again.

  A failure means that a dead switch port is worse than a dead machine: etcd did not elect a new leader, the
  balancer kept sending requests into the void, or the master did not recover. Unlike a dead machine, an unplugged
  one keeps running, and comes back with an outdated view of the cluster.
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
  # By now, kubelet may be restarting the API server of this master: see finding 7.
  - expect: { nodes: ready, within: 4m }
  - expect: { etcd: healthy, within: 1m }
