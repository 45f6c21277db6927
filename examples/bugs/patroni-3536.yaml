# bug: [patroni#3536](https://github.com/patroni/patroni/issues/3536): the primary steps down as soon as the Kubernetes API answers 403, instead of retrying
# affected: workload.set.version=4.1.0
# fixed: workload.set.version=4.1.1
# failure: .failure.step == 1 and .failure.symptoms == ["requests-failed"]
name: patroni-3536
description: Revokes Patroni's API permissions for less than `retry_timeout` (30 s). The primary must keep accepting writes.
topology: one-node
images: [bugs/patroni:4.1.0, bugs/patroni:4.1.1]
workload: { chart: ./patroni, namespace: pg, set: { version: 4.1.1 } }
clients:
  db: { postgres: "postgres://app:app@db.pg.svc/app", from: master1 }
always:
  - writes: { of: db, none-lost: true }
steps:
  - fault:
      name: forbidden
      on: master1
      inject: kubectl -n pg delete rolebinding db
      verify: (kubectl -n pg auth can-i patch endpoints --as system:serviceaccount:pg:db || true) | grep '^no'
      revert: kubectl -n pg create rolebinding db --role db --serviceaccount pg:db
  - hold: { writes: { of: db, is: acknowledged }, for: 12s }
  - restore: master1
  - hold: { writes: { of: db, is: acknowledged }, for: 5s }
