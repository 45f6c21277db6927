# bug: [nats-server#7564](https://github.com/nats-io/nats-server/issues/7564): a power cut loses acknowledged messages, because JetStream syncs only every two minutes by default
# affected: workload.set.sync=2m
# fixed: workload.set.sync=always
# failure: .failure.symptoms == ["data-lost"]
name: nats-7564
description: All three servers of a stream lose power at once. No acknowledged message may be lost.
topology: one-node
images: [bugs/nats:2.12.1]
workload: { chart: ./nats, set: { version: 2.12.1, sync: always } }
clients:
  nats: { command: ./nats/client.py, address: "nats.default.svc:4222", from: master1, rate: 20 }
always:
  - writes: { of: nats, none-lost: true }
steps:
  # Sync the stream's metadata to disk, as it would be in a long-running cluster.
  - run: { command: "for pid in $(pgrep -x nats-server); do sync --file-system /proc/$pid/root/data; done", on: master1, within: 1m }
  - hold: 5s
  - crash: master1
  - expect: { writes: { of: nats, is: acknowledged }, within: 4m }
