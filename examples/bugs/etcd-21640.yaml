# bug: [etcd#21640](https://github.com/etcd-io/etcd/issues/21640): etcd refuses to add a member while another one is down, although it has a quorum
# affected: workload.set.version=3.5.23
# fixed: workload.set.version=3.5.30
# reason: etcdserver: unhealthy cluster
name: etcd-21640
description: One of five members is down. etcd must accept a learner to replace it.
topology: one-node
images: [bugs/etcd:3.5.23, bugs/etcd:3.5.30]
workload: { chart: ./etcd, set: { version: 3.5.30, members: 5 } }
steps:
  # Stop the member instead of isolating it, because etcd is slow to detect an unresponsive peer.
  - run: { on: master1, command: kubectl scale statefulset etcd --replicas 4 }
  - expect: { object: pod/etcd-4, has: delete, within: 1m }
  # The remaining members still have a quorum.
  - expect: { http: { url: "http://etcd-0.default.svc:2379/health", from: master1 }, within: 1m }
  # Every release rejects a new member until its peers have been connected for 5 s, so retry.
  # Use the Service to vary the member, because one may wrongly consider a healthy peer dead (etcd#14523).
  - expect:
      within: 30s
      on: master1
      command: |
        # etcd accepts a learner
        kubectl exec etcd-0 -- etcdctl --endpoints etcd:2379 member add etcd-5 --learner --peer-urls http://etcd-5:2380 2>&1 | grep ^Error || true
        kubectl exec etcd-0 -- etcdctl member list | grep etcd-5
