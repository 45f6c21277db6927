# yaml-language-server: $schema=schema/scenario.json
name: crashed-master
description: |
  Crashes a random master, which reboots immediately and must rejoin the cluster. This scenario needs no power control,
  so it works on any cluster.

  A failure means that a master needs manual repair after a kernel panic or a brief power loss.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - crash: one-master
  - expect: { api: { is: reachable, on: chosen }, within: 5m }
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 3m }
