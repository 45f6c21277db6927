# yaml-language-server: $schema=schema/scenario.json
name: two-balancers
description: |
  Powers off the virtual IP holder, and later stops only its HAProxy. The other load balancer must take over each time.
topology: stacked-3-vip
always:
  - api: { outage-below: 20s }                  # open connections fail over on the next TCP retransmission
  - api: { connection: new, outage-below: 8s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: vip-holder as dead
  - expect: { virtual-ip: held, within: 10s }
  - expect: { api: reachable, within: 10s }
  - hold: { api: reachable, for: 10s }
  - expect: { cluster: working, within: 90s }
  - start: dead
  - hold: 20s                       # it may reclaim the virtual IP
  - stop-service: { service: haproxy, on: vip-holder }
  - expect: { api: reachable, within: 10s }
  - hold: { api: reachable, for: 10s }
  - expect: { cluster: working, within: 90s }
  - restore: chosen
