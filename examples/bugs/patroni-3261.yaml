# bug: [patroni#3261](https://github.com/patroni/patroni/pull/3261): after a failover, the new primary drops the replication slot that the old one needs to catch up
# affected: workload.set.version=4.0.4
# fixed: workload.set.version=4.0.5
# reason: the slot db_0 is missing
name: patroni-3261
description: Deletes the primary. Its replication slot must be retained for `member_slots_ttl` (30 minutes).
topology: one-node
images: [bugs/patroni:4.0.4, bugs/patroni:4.0.5]
workload: { chart: ./patroni, namespace: pg, set: { version: 4.0.5 } }
steps:
  - expect:
      within: 1m
      command: &slot |
        # db-1 has a replication slot for db-0
        slots=$(kubectl -n pg exec db-1 -- psql -h /tmp -Atc 'SELECT slot_name FROM pg_replication_slots') || exit 2
        grep -x db_0 <<< "$slots" || { echo the slot db_0 is missing; exit 1; }
  - run:
      within: 1m
      command: |
        # delete the primary db-0, and keep it from coming back
        kubectl -n pg patch statefulset db --patch '{"spec": {"ordinals": {"start": 1}, "replicas": 1}}'
  - expect: { object: pod/db-1, namespace: pg, has: "jsonpath={.metadata.labels.role}=primary", within: 3m }
  - hold: { command: *slot, for: 15s }
