# yaml-language-server: $schema=schema/scenario.json
name: minority-partition
description: |
  Partitions a minority of the masters from all other machines, then heals the partition. A second partition separates
  the minority only from the other masters, so the load balancer keeps sending requests to it.

  A failure means that the partition also stops the majority, or that the minority does not catch up afterwards. A lost
  write means that the minority accepted writes without quorum.
topology: stacked-3
always:
  - api: { outage-below: 3m }                    # open connections hang while their master's etcd is down
  - api: { connection: new, outage-below: 1m }   # a third fail while one master's etcd is down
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
  # Recovery can take minutes, because the kubelet may be restarting this master's API server.
  - expect: { nodes: ready, within: 4m }
  - expect: { etcd: healthy, within: 1m }
  # Since etcd 3.5, reconnecting can take as long as the partition lasted.
  - hold: 60s
  - partition: { on: minority, from: other-masters }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 30s
  # `cluster: working` would fail here: with a TCP health check, a third of all requests go to the partitioned master.
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, within: 1m }
