# bugs/image bugs/etcd:3.7.4 && quorate explore bugs/hunt/etcd.yaml --for 2h
name: etcd
description: etcd as an application, with three members and linearizable reads.
topology: ../topologies/three-workers.yaml
images: [bugs/etcd:3.7.4]
workload: { chart: ../etcd, set: { version: 3.7.4 } }
clients:
  etcd: { command: ../etcd/client.py, address: "etcd.default.svc:2379", from: nodes, rate: 2 }
always:
  - writes: { of: etcd, none-lost: true, staleness-below: 1ms }
steps:
  # containerd cannot restart a pod that started just before a power cut: see finding 10.
  - hold: 40s
