# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: kubelet-and-etcd
description: |
  kubelet and etcd are killed together on one master, as when memory runs out.

  A failure means that the master does not recover by itself. Its kubelet has to start etcd, but may first ask the
  local API server, which needs etcd. From Kubernetes 1.33 on, this takes minutes.
topology: stacked-3
always:
  - api: { outage-below: 6m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { etcd: healthy, within: 1m }
  - kill-service: { service: kubelet, on: one-master }
  - kill-service: { service: etcd, on: chosen }
  - expect: { etcd: healthy, within: 5m }
  - expect: { nodes: ready, within: 3m }
