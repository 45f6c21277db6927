# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: reboot-positions
description: |
  Three masters are rebooted, one after the other: the one that initialized the cluster, the one with the etcd
  leader, and one with another etcd member.

  A failure means that a kernel update of one master causes an outage. The failed step shows which master it was.
topology: stacked-3
always:
  - api: { outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - reboot: master1
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - reboot: etcd-leader
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - reboot: not-etcd-leader
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
