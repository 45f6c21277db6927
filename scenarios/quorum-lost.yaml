# yaml-language-server: $schema=schema/scenario.json
name: quorum-lost
description: |
  Two of three masters lose power at once. etcd has no quorum, so the API must not answer. Then they come back.

  A failure means that the cluster accepted writes to the API without a quorum, lost acknowledged ones, or did not
  recover by itself after a larger power cut. Have a written procedure for restoring etcd from a snapshot, and test it: see
  restored-snapshot.
topology: stacked-3
always:
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - kill: majority
  - expect: { api: unreachable, within: 1m }
  - hold: { writes: stopped, for: 20s }
  - start: chosen
  - expect: { api: reachable, within: 2m }
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 3m }
