# yaml-language-server: $schema=schema/scenario.json
name: external-etcd
description: |
  etcd has three machines of its own. The machine of the etcd leader loses power, then etcd is killed on another
  one, then one of the two masters loses power.

  A failure means that a cluster with external etcd does not survive the loss of one machine: clients lost the API
  for too long, or a machine did not recover by itself.
topology: external-etcd
always:
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - kill: etcd-leader
  - hold: 20s
  - expect: { cluster: working, within: 2m }
  - start: chosen
  - expect: { etcd: healthy, within: 1m }
  - kill-service: { service: etcd, on: not-etcd-leader }
  - expect: { etcd: healthy, within: 1m }
  - kill: one-master
  - expect: { node: chosen, is: not-ready, within: 90s }
  - expect: { cluster: working, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
