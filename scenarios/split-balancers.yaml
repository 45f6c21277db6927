# yaml-language-server: $schema=schema/scenario.json
name: split-balancers
description: |
  Partitions the two load balancers, so that both claim the virtual IP. When the partition heals, one must release it.

  An outage after `restore` means that clients still send requests to the load balancer that released the IP.
topology: stacked-3-vip
always:
  - api: { outage-below: 20s }                  # open connections fail over on the next TCP retransmission
  - api: { connection: new, outage-below: 8s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - partition: { on: balancer1, from: balancer2 }
  - expect: { not: { virtual-ip: held }, within: 15s }
  - hold: { not: { virtual-ip: held }, for: 15s }
  - expect: { cluster: working, within: 90s }
  - restore: balancer1
  - expect: { virtual-ip: held, within: 10s }
  - hold: 15s
