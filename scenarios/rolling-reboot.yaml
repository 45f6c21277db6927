# yaml-language-server: $schema=schema/scenario.json
name: rolling-reboot
description: |
  Reboots the masters one at a time while clients read and write. After each reboot, the scenario waits for all nodes
  and etcd to become healthy.

  A failure means that rolling maintenance of the masters causes an outage or loses data. The failed step shows which
  reboot was responsible.
topology: stacked-3
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
repeat: per-master
steps:
  - expect: { nodes: ready, within: 5m }
  - reboot: next-master
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, within: 1m }
