# yaml-language-server: $schema=schema/scenario.json
name: database-node-lost
description: |
  Powers off the node of a database whose volume can move. Kubernetes never moves it by itself, so the scenario follows
  the runbook: once the node is NotReady and known to be off, it marks the node as out of service.

  A failure means that the database stayed down for too long, or lost a write that it had acknowledged.
topology: { extends: single, machines: { worker1: { role: worker, memory: 1GiB }, worker2: { role: worker, memory: 1GiB } } }
workload: redis
clients:
  db: { redis: "redis://redis.default.svc", from: masters }
always:
  - writes: { of: db, none-lost: true, outage-below: 2m }
steps:
  - hold: 5s
  - kill: node-of name=redis
  - expect: { node: chosen, is: not-ready, within: 90s }
  - out-of-service: chosen
  - expect: { writes: { of: db, is: acknowledged }, within: 2m }
  - restore: chosen
  - expect: { nodes: ready, within: 2m }
