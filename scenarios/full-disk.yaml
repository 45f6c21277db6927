# yaml-language-server: $schema=schema/scenario.json
name: full-disk
description: |
  Fills the disk of one etcd member. Then grows a member's database to its quota, which makes the whole cluster reject
  API writes until space is freed and the alarm is disarmed.

  A failure in the first part means that a full disk affects more than one etcd member, or that the member does not
  recover. A failure in the second part means that the standard repair (compact, defragment, disarm) does not make the
  API writable again, so you would need to restore from a backup.
# This scenario fails on the default topology, whose TCP health check keeps sending requests to a master that has
# lost etcd. To reproduce that failure, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until HAProxy closes them
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - fill-disk: { on: not-etcd-leader }
  - expect: { not: { etcd: healthy }, within: 5m }
  - hold: 20s
  # A DNS pod that is connected to this master's API server can miss new Services for minutes.
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 2m }
  - fill-etcd: not-etcd-leader
  - expect: { etcd: alarmed, within: 30s }
  - hold: { writes: stopped, for: 10s }
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { writes: acknowledged, within: 30s }
  - expect: { nodes: ready, within: 2m }
