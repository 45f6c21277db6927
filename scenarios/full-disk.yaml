# yaml-language-server: $schema=schema/scenario.json
name: full-disk
description: |
  The disk of one etcd member fills up. Later, the database of another member reaches its quota, and the whole
  cluster rejects writes to the API until there is space again and the alarm is disarmed.

  A failure in the first part means that a full disk on one master affects more than its own etcd member, or that
  the member does not recover. A failure in the second part means that the usual repair (compact, defragment,
  disarm) does not bring these writes back, and you would need a backup.
# The default topology, stacked-3, fails this: its balancer only checks the port, so it keeps sending requests to the
# master without etcd. To see that, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the balancer closes them
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - fill-disk: { on: not-etcd-leader }
  - expect: { not: { etcd: healthy }, within: 5m }
  - hold: 20s
  # A pod of the DNS that watches this API server misses new Services for minutes: see finding 15.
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
