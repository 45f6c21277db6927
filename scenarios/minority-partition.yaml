# yaml-language-server: $schema=schema/scenario.json
name: minority-partition
description: |
  A minority of the masters is cut off from all other machines and comes back. Then it is cut off from the other
  masters only, so the balancer keeps sending it requests.

  A failure means that a network partition stops the majority too, or that the minority does not catch up
  afterwards. If a write to the API was lost, the minority accepted writes without a quorum.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - partition: { on: minority, from: others }
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { api: reachable, within: 10s }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
  # By now, kubelet may be restarting the API server of this master: see finding 7.
  - expect: { nodes: ready, within: 4m }
  - expect: { etcd: healthy, within: 1m }
  # Since etcd 3.5, members may need as long to reconnect as the partition lasted.
  - hold: 60s
  - partition: { on: minority, from: other-masters }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 30s
  # The cluster does not work now: the balancer only checks the port, so a third of all requests fail.
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, within: 1m }
