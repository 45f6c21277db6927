# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: services
description: |
  Kills or restarts each cluster service, and expects it to recover automatically.

  A failure means that the crash of a single process requires manual repair. The failed step
  identifies the service, whose log is the place to start.
topology: stacked-3
always:
  - api: { outage-below: 2m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 45s }  # a third fail while one master's etcd is down
  - writes: { none-lost: true }
steps:
  - expect: { nodes: ready, within: 5m }
  - kill-service: { service: kube-apiserver, on: master1 }
  - kill-service: { service: kube-controller-manager, on: masters }
  - kill-service: { service: kube-scheduler, on: masters }
  - restart-service: { service: containerd, on: master2 }
  - kill-service: { service: kubelet, on: master3 }
  # Let kubelet recover first. The kubelet-and-etcd scenario covers killing both together.
  - expect: { nodes: ready, within: 1m }
  - kill-process: { name: kube-proxy, on: master1 }
  - kill-service: { service: etcd, on: master3 }
  - expect: { etcd: healthy, members: 3, within: 1m }
  - expect: { nodes: ready, within: 1m }
  - stop-service: { service: kube-scheduler, on: master2 }
  - restart-service: { service: haproxy, on: balancer }
  - expect: { api: reachable, within: 30s }
  - restore: master2
  - restart-service: { service: kube-apiserver, on: master2 }
  - expect: { nodes: ready, within: 1m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
