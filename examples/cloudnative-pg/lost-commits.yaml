# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: lost-commits
description: |
  Partitions the node of the PostgreSQL primary for 150 s, while a client on each worker keeps
  writing. A failure means that the database lost commits that it had acknowledged.
topology:
  extends: stacked-3-workers
  workload: operator
workload: db.yaml
clients:
  db:
    postgres: postgres://app@db-rw.default.svc/app
    password: { secret: db-app }
    from: workers
always:
  - writes: { of: db, none-lost: true, refused-absent: true, outage-below: 6m }
steps:
  - hold: 10s
  - partition: { on: node-of cnpg.io/instanceRole=primary }
  - hold: 150s
  - restore: chosen
  - expect: { writes: { of: db, is: acknowledged }, within: 5m }
