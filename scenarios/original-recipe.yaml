# yaml-language-server: $schema=schema/scenario.json
name: original-recipe
description: |
  Tests three masters with Calico behind HAProxy, the setup that Quorate was first written for. Powers off and restarts
  master2, then stops and restarts its etcd member.

  A failure means that one master or etcd member is a single point of failure, or that Calico does not recover.
topology: { extends: stacked-3, kubernetes: { network-plugin: calico } }
always:
  - api: { outage-below: 3m }                    # open connections hang while their master's etcd is down
  - api: { connection: new, outage-below: 1m }   # a third fail while one master's etcd is down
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
  # The TCP health check keeps sending requests to master2, so `cluster: working` could fail here.
  # The stop-etcd scenario avoids this by checking /readyz.
  - hold: 30s
  - expect: { writes: acknowledged, within: 30s }
  - restore: master2
  - expect: { etcd: healthy, members: 3, within: 2m }
  - expect: { nodes: ready, within: 2m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
