# bugs/image bugs/nats:2.15.3 && quorate explore bugs/hunt/nats.yaml --for 2h
name: nats
description: A stream of NATS with three replicas, which sync every write.
topology: ../topologies/three-workers.yaml
images: [bugs/nats:2.15.3]
workload: { chart: ../nats, set: { version: 2.15.3, sync: always } }
clients:
  nats: { command: ../nats/client.py, address: "nats.default.svc:4222", from: nodes }
always:
  - writes: { of: nats, none-lost: true, none-repeated: true }
steps:
  # containerd cannot restart a pod that started just before a power cut: see finding 10.
  - hold: 40s
