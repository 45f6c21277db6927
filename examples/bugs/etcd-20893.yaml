# bug: [etcd#20893](https://github.com/etcd-io/etcd/issues/20893): a learner is still a member after a recovery with `--force-new-cluster`
# affected: workload.set.version=3.5.23
# fixed: workload.set.version=3.5.30
# reason: unstarted, , http://learner:2380
name: etcd-20893
description: Recovers a cluster that has a learner from a single member. All other members must be removed.
topology: one-node
images: [bugs/etcd:3.5.23, bugs/etcd:3.5.30]
workload: { chart: ./etcd, set: { version: 3.5.30, members: 3, snapshotCount: 2 } }
steps:
  # etcd rejects a new member until its peers have been connected for 5 s, so retry.
  - expect:
      within: 1m
      on: master1
      command: |
        # etcd accepts a learner
        kubectl exec etcd-0 -- etcdctl member add learner --learner --peer-urls http://learner:2380 || true
        kubectl exec etcd-0 -- etcdctl member list | grep learner
  - run:
      on: master1
      command: |
        # write enough for a snapshot, stop all members, and recover from the first one
        kubectl exec etcd-0 -- sh -ec 'for key in $(seq 10); do etcdctl put $key value; done'
        kubectl scale statefulset etcd --replicas 0
        kubectl wait pods --selector app=etcd --for delete --timeout 2m
        kubectl set env statefulset etcd ETCD_FORCE_NEW_CLUSTER=true
        kubectl scale statefulset etcd --replicas 1
  - expect: { statefulset: etcd, pods: 1, within: 2m }
  - expect:
      within: 15s
      on: master1
      command: |
        # etcd-0 is the only member
        members=$(kubectl exec etcd-0 -- etcdctl member list) || exit 2
        ! grep --invert-match etcd-0 <<< "$members"
