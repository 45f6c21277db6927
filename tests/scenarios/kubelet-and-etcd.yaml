# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: kubelet-and-etcd
description: |
  Kills kubelet and etcd together on one master, as an out-of-memory condition might.

  A failure means that the master does not recover automatically. kubelet must restart etcd, but may
  first query the local API server, which depends on etcd. Since Kubernetes 1.33, this takes minutes.
topology: stacked-3
always:
  - api: { outage-below: 6m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 2m }   # a third fail while one master's etcd is down
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - kill-service: { service: kubelet, on: one-master }
  - kill-service: { service: etcd, on: chosen }
  - expect: { etcd: healthy, within: 5m }
  - expect: { nodes: ready, within: 3m }
