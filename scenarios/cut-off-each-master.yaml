# yaml-language-server: $schema=schema/scenario.json
name: cut-off-each-master
description: |
  Each master in turn is cut off from all other machines and comes back. Meanwhile, the rest of the cluster must do its job.
  Use it instead of kill-each-master if Quorate cannot switch your machines off.

  A failure means that something depends on this one master, often on the first: a kubelet, kube-proxy, the DNS, a
  webhook or an application. A balancer outside the cluster still reaches the master, and must notice that its etcd
  has no quorum. To test whether a master boots correctly, run crashed-master.
topology: stacked-3
always:
  - api: { outage-below: 2m }                    # open connections hang for 45 s, or until etcd has reconnected
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
repeat: per-master
steps:
  - partition: { on: next-master, from: others }
  - expect: { cluster: working, within: 150s }
  - restore: chosen
  - expect: { etcd: healthy, within: 3m }
  # By now, kubelet may be restarting the API server of this master: see finding 7 in docs/explanation/findings.md.
  - expect: { cluster: working, within: 4m }
