# bug: [etcd#18810](https://github.com/etcd-io/etcd/issues/18810): etcd crashes if the disk fills up during defragmentation
# affected: workload.set.version=3.5.16
# fixed: workload.set.version=3.5.21
# reason: panic: runtime error: invalid memory address or nil pointer dereference
name: etcd-18810
description: Defragmentation runs out of space. etcd must report the error and keep running.
topology: one-node
images: [bugs/etcd:3.5.16, bugs/etcd:3.5.21]
workload: { chart: ./etcd, set: { version: 3.5.21, members: 1 } }
steps:
  - run:
      on: master1
      command: |
        # store 10 MB
        kubectl exec etcd-0 -- sh -ec 'for key in $(seq 10); do yes | head -c 1000000 | etcdctl put $key; done'
  # Leave room for more writes, but not for a copy of the database.
  - fill-disk: { pods: app=etcd, on: master1, leave: 4MiB }
  - run: { on: master1, command: kubectl exec etcd-0 -- etcdctl defrag || true }
  # Even the fixed release leaves the disk full, which can crash it. See hunt/failed-defragmentation.yaml.
  - restore: master1
  - run: { on: master1, command: kubectl exec etcd-0 -- etcdctl put after defragmentation || true }
  - hold:
      for: 15s
      on: master1
      command: |
        # etcd has not panicked
        ! grep --no-filename --only-matching 'panic: .*' /var/log/pods/default_etcd-0_*/member/*.log
  - run:
      on: master1
      command: |
        # the defragmentation ran out of space, and the write is there
        kubectl logs etcd-0 | grep 'failed to defragment.*no space left on device'
        kubectl exec etcd-0 -- etcdctl get after | grep defragmentation
