# yaml-language-server: $schema=schema/scenario.json
name: original-recipe
description: |
  The test that Quorate began with: three masters with Calico behind HAProxy. master2 loses power and comes back. Then
  its etcd stops and starts again.

  A failure means that one master or one etcd member is a single point of failure, or that Calico does not recover.
topology: { extends: stacked-3, kubernetes: { network-plugin: calico } }
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 20s }
  - writes: { none-lost: true }
steps:
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - kill: master2
  - expect: { cluster: working, within: 150s }
  - start: master2
  - expect: { nodes: ready, within: 3m }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - stop-service: { service: etcd, on: master2 }
  # This balancer only checks the port, so it keeps sending requests to master2, and `cluster: working` can fail.
  # The scenario stop-etcd has a better one.
  - hold: 30s
  - expect: { writes: acknowledged, within: 30s }
  - restore: master2
  - expect: { etcd: healthy, members: 3, within: 2m }
  - expect: { nodes: ready, within: 2m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
