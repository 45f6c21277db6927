# yaml-language-server: $schema=schema/scenario.json
name: quorum-lost
description: |
  Powers off two of three masters simultaneously, then restarts them. The API must be down while etcd has no quorum.

  A failure means that the cluster accepted API writes without quorum, lost acknowledged writes, or did not recover
  automatically. To test your procedure for restoring etcd from a snapshot after such a failure, see the
  restored-snapshot scenario.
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
