# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: stop-positions
description: |
  Three masters are shut down and powered on again, one after the other: the one that initialized the cluster, the
  one with the etcd leader, and one with another etcd member.

  A failure means that planned maintenance of a master disturbs clients, although it had time to hand over: its etcd
  member did not pass on the leadership, or the balancer kept sending it requests.
topology: stacked-3
always:
  - api: { outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - stop: master1
  - expect: { node: master1, is: not-ready, within: 90s }
  - start: master1
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - stop: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - stop: not-etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
