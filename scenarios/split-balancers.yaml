# yaml-language-server: $schema=schema/scenario.json
name: split-balancers
description: |
  Two balancers cannot hear each other, so both take the virtual address. When they hear each other again, one must give it up.

  An outage after `restore` means that clients still send their requests to the balancer that gave it up.
topology: stacked-3-vip
always:
  - api: { outage-below: 20s }                  # open connections notice the move at their next TCP retransmission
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
