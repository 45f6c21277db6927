# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: lost-commits
description: |
  The node of PostgreSQL's primary is cut off for 150 s, with a client on each worker.
  A failure means that the database has acknowledged commits and then lost them.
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
