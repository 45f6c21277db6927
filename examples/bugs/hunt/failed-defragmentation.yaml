# Usage: bugs/image bugs/etcd:3.7.4 && quorate run bugs/hunt/failed-defragmentation.yaml
name: failed-defragmentation
description: Expected to fail. When defragmentation runs out of space, etcd should delete its incomplete copy of the database.
topology: ../topologies/one-node.yaml
images: [bugs/etcd:3.7.4]
workload: { chart: ../etcd, set: { version: 3.7.4, members: 1 } }
steps:
  - run:
      command: kubectl exec etcd-0 -- sh -ec 'for key in $(seq 10); do yes | head -c 1000000 | etcdctl put $key; done'
  - fill-disk: { pods: app=etcd, on: master1, leave: 4MiB }
  - run: { command: kubectl exec etcd-0 -- etcdctl defrag, fails-with: no space left }
  - expect:
      within: 10s
      command: |
        # the unfinished copy is gone
        files=$(kubectl exec etcd-0 -- ls -s /data/etcd/member/snap) || exit 2
        ! grep db.tmp <<< "$files"
  - restore: master1
