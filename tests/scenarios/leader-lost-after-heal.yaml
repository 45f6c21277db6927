# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: leader-lost-after-heal
description: |
  An etcd member is cut off and comes back. Shortly after that, the leader stops.

  The API is down until the other two members elect a new leader. That should take a second, but with etcd
  3.5 and newer it takes about 15 s, because members reconnect late: see docs/project/case-studies.md. A
  failure means that it took even longer.
topology: stacked-3
always:
  - api: { connection: new, outage-below: 30s }  # measures the election, not the connections to the cut-off master
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - partition: { on: not-etcd-leader, from: other-masters }
  - expect: { not: { etcd: healthy }, within: 30s }
  - hold: 27s
  - restore: chosen
  # Do not wait for a healthy etcd here: that would hide the problem.
  - hold: 5s
  - stop-service: { service: etcd, on: etcd-leader }
  - hold: 15s
  - restore: chosen
  - expect: { etcd: healthy, within: 1m }
  - expect: { nodes: ready, within: 2m }
