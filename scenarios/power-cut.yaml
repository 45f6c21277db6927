# yaml-language-server: $schema=schema/scenario.json
name: power-cut
description: |
  All machines lose power at once, including the balancer. Then they start again, and the cluster must recover by itself.

  A failure means that the cluster does not recover by itself after a power cut, or that it lost acknowledged writes to the API.
  Have a written procedure for restoring etcd from a snapshot.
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
