# yaml-language-server: $schema=schema/scenario.json
name: power-cut
description: |
  Powers off all machines simultaneously, including the load balancer, then restarts them.

  A failure means that the cluster does not recover automatically from a total power loss, or that it lost acknowledged
  API writes. In that case, make sure that you have a procedure for restoring etcd from a snapshot.
topology: stacked-3
always:
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - hold: { writes: acknowledged, for: 5s }
  - kill: machines
  - hold: 10s
  - start: machines
  - expect: { api: reachable, within: 3m }
  - expect: { writes: acknowledged, within: 1m }
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
