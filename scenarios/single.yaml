# yaml-language-server: $schema=schema/scenario.json
name: single
description: |
  Reboots the only master of a single-master cluster, which must then recover.

  A failure means that the cluster does not survive a planned reboot, which you should fix before testing failover. This
  is the fastest scenario, so run it first after changing the machines or the Kubernetes version.
topology: single
always:
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - reboot: master1
  - expect: { api: reachable, within: 2m }
  - expect: { nodes: ready, within: 2m }
  - expect: { etcd: healthy, members: 1, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
