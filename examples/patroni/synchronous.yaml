# yaml-language-server: $schema=../../scenarios/schema/scenario.json
name: patroni-synchronous
description: Partitions the replica, then powers off the primary. With `synchronous_mode`, no commits are lost.
topology: ./topology.yaml
workload: { apply: db.yaml, namespace: pg }
clients:
  db: { postgres: "postgres://app:app@db.pg.svc/app", from: master1 }
always:
  - writes: { of: db, none-lost: true, refused-absent: true, outage-below: 2m }
steps:
  - run:
      command: kubectl --namespace pg exec db-0 -- patronictl edit-config --force --set synchronous_mode=true
      within: 1m
  - expect: { object: endpoints/db-sync, namespace: pg, has: "jsonpath={.metadata.annotations.sync_standby}", within: 1m }
  - partition: { on: node-of role=replica in pg as replica, from: node-of role=primary in pg as primary }
  - hold: 5s
  - kill: primary
  - expect: { writes: { of: db, is: acknowledged }, within: 2m }
  - restore: replica
  - start: primary
  - expect: { statefulset: pg/db, pods: 2, within: 2m }
