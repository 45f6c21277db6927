# yaml-language-server: $schema=schema/scenario.json
name: rolling-reboot
description: |
  Three masters are rebooted one after the other while clients read and write. Each reboot waits until nodes and etcd
  are healthy again.

  A failure means that a rolling upgrade of the masters causes an outage or loses data. The failed step shows which
  reboot it was.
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
