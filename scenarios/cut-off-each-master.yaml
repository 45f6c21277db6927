# yaml-language-server: $schema=schema/scenario.json
name: cut-off-each-master
description: |
  Partitions each master in turn from all other machines, while the rest of the cluster must keep working. Use this
  scenario instead of kill-each-master if Quorate cannot power off your machines.

  A failure means that a kubelet, kube-proxy, DNS, a webhook or an application depends on one particular master, often
  the first. An external load balancer can still reach the partitioned master, and must detect that its etcd member has
  lost quorum. To test that a master boots correctly, run crashed-master.
topology: stacked-3
always:
  - api: { outage-below: 2m }                    # open connections hang for 45 s, or until etcd has reconnected
  - api: { connection: new, outage-below: 1m }   # a third fail while one master's etcd is down
  - writes: { none-lost: true }
repeat: per-master
steps:
  - partition: { on: next-master, from: others }
  - expect: { cluster: working, within: 150s }
  - restore: chosen
  - expect: { etcd: healthy, within: 3m }
  # Recovery can take minutes, because the kubelet may be restarting this master's API server.
  - expect: { cluster: working, within: 4m }
