# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: kill-positions
description: |
  Three masters lose power and come back, one after the other: the one that initialized the cluster, the one with
  the etcd leader, and one with another etcd member.

  A failure means that one master matters more than the others; the failed step shows which. If it is the first one,
  something still refers to it by name. If it is the leader, elections take longer than clients wait.
topology: stacked-3
always:
  - api: { outage-below: 20s }
  - writes: { none-lost: true }
  - watch: { none-missed: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill: master1
  - expect: { node: master1, is: not-ready, within: 90s }
  - start: master1
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  # The same master may be next. A pod that started just before a power cut stays down: containerd#8197.
  - hold: 1m
  - kill: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - hold: 1m
  - kill: not-etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - start: chosen
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
