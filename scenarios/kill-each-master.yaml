# yaml-language-server: $schema=schema/scenario.json
name: kill-each-master
description: |
  Each master in turn loses power and comes back. Meanwhile, the rest of the cluster must do its job.

  A failure means that something depends on this one master, often on the first: a kubelet, kube-proxy, the DNS, a
  webhook or an application. Or the master did not recover by itself.
topology: stacked-3                 # the cluster: three masters with etcd, behind a load balancer
always:                             # from the first step to the end
  - api: { outage-below: 1m }                    # open connections to a lost master hang for 45 s
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }     # no acknowledged write to the API is lost
repeat: per-master
steps:
  - kill: next-master               # cut the power
  - expect: { cluster: working, within: 150s }
  - start: chosen
  - expect: { etcd: healthy, within: 3m }
  - expect: { cluster: working, within: 3m }
