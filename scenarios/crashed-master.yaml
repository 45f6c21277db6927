# yaml-language-server: $schema=schema/scenario.json
name: crashed-master
description: |
  A master crashes, restarts at once, and takes part in the cluster again. This needs no power switch, so it works on
  every cluster.

  A failure means that somebody has to repair a master after every kernel panic and every short power cut.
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
