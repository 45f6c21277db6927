# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: patroni-asynchronous
description: Partitions the replica, then powers off the primary. With its default asynchronous replication, Patroni loses commits.
topology: ./topology.yaml
workload: { apply: db.yaml, namespace: pg }
clients:
  db: { postgres: "postgres://app:app@db.pg.svc/app", from: master1 }
always:
  - writes: { of: db, none-lost: true }
    known-failure: https://patroni.readthedocs.io/en/latest/replication_modes.html
  - writes: { of: db, refused-absent: true, outage-below: 2m }
steps:
  - hold: 3s
  - partition: { on: node-of role=replica in pg as replica, from: node-of role=primary in pg as primary }
  - hold: 5s
  - kill: primary
  - expect: { writes: { of: db, is: acknowledged }, within: 2m }
