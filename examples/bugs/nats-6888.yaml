# bug: [nats-server#6888](https://github.com/nats-io/nats-server/issues/6888): a stream disappears with all its messages after the servers are killed
# affected: workload.set.version=2.10.22
# fixed: workload.set.version=2.10.23
# failure: .failure.symptoms == ["data-lost"] and ([.applications[]."read-back".losses[]?.start] | min) < .window.from
name: nats-6888
description: Kills all three servers of a stream, which must survive. If the stream is lost, the client creates an empty one.
topology: one-node
images: [bugs/nats:2.10.22, bugs/nats:2.10.23]
workload: { chart: ./nats, set: { version: 2.10.23, sync: always } }
clients:
  nats: { command: ./nats/client.py, address: "nats.default.svc:4222", from: master1 }
always:
  - writes: { of: nats, none-lost: true }
steps:
  - hold: 3s
  - kill-pod: app=nats
  - expect: { statefulset: nats, pods: 3, within: 2m }
  - expect: { writes: { of: nats, is: acknowledged }, within: 2m }
