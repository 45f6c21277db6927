# yaml-language-server: $schema=schema/scenario.json
name: kill-each-master
description: |
  Powers off and restarts each master in turn, while the rest of the cluster must keep working.

  A failure means that a master did not recover automatically, or that a kubelet, kube-proxy, DNS, a webhook or an
  application depends on one particular master, often the first.
topology: stacked-3                 # three masters with etcd, behind a load balancer
always:                             # invariants that must hold throughout the run
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }     # no acknowledged API write is lost
repeat: per-master
steps:
  - kill: next-master               # cut the power
  - expect: { cluster: working, within: 150s }
  - start: chosen
  - expect: { etcd: healthy, within: 3m }
  - expect: { cluster: working, within: 3m }
