# bug: [redis#11419](https://github.com/redis/redis/pull/11419): when the name of the primary does not resolve, Sentinel reconfigures a healthy replica and disconnects its clients
# affected: workload.set.version=7.0.4
# fixed: workload.set.version=7.0.10
# reason: \+fix-slave-config slave
name: redis-11419
description: The primary's DNS name stops resolving, as it does when a pod is not ready. Sentinel must not reconfigure the replica.
topology: one-node
images: [bugs/redis:7.0.4, bugs/redis:7.0.10]
workload: { chart: ./redis, set: { version: 7.0.10, replicas: 2, sentinel: true } }
steps:
  - run: { command: kubectl exec redis-1 -- redis-cli replicaof primary 6379, within: 1m }
  - expect: { command: kubectl logs sentinel | grep -F +slave, within: 2m }
  - fault:
      name: no-name
      on: master1
      inject: kubectl set selector service primary app=none
      verify: kubectl get service primary -o wide | grep app=none
      revert: kubectl set selector service primary statefulset.kubernetes.io/pod-name=redis-0
  - expect: { lookup: { name: primary.default.svc, from: master1, is: unreachable }, within: 2m }
  # Sentinel checks the replica every 10 s.
  - hold:
      for: 25s
      command: |
        # Sentinel has not reconfigured the replica
        log=$(kubectl logs sentinel) || exit 2
        ! grep -F +fix-slave-config <<< "$log"
  - restore: master1
