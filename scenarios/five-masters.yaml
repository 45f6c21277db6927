# yaml-language-server: $schema=schema/scenario.json
name: five-masters
description: |
  Powers off two of five masters simultaneously, then restarts them.

  A failure means that five masters are no more resilient than three. The cluster should survive losing a second master
  while the first is being repaired.
topology: stacked-5
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: minority
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
