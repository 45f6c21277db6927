# bug: [redis#12824](https://github.com/redis/redis/pull/12824): a cluster with one shard never marks a dead replica as failed, and keeps sending clients to it
# affected: workload.set.version=7.2.4
# fixed: workload.set.version=7.2.5
# reason: slave,fail\?
name: redis-12824
description: The replica of the only shard dies. The primary must remove it from `CLUSTER SLOTS`.
topology: one-node
images: [bugs/redis:7.2.4, bugs/redis:7.2.5]
workload:
  chart: ./redis
  set: { version: 7.2.5, replicas: 2, options: --cluster-enabled yes --cluster-node-timeout 2000 --repl-diskless-sync-delay 0 --repl-ping-replica-period 1 }
steps:
  - run:
      within: 1m
      command: |
        # make redis-1 a replica of redis-0
        kubectl exec redis-0 -- redis-cli cluster addslotsrange 0 16383
        id=$(kubectl exec redis-0 -- redis-cli cluster myid)
        ip=$(kubectl get pod redis-0 -o 'jsonpath={.status.podIP}')
        kubectl exec redis-1 -- sh -c "until redis-cli -e cluster replicate $id; do redis-cli cluster meet $ip 6379; sleep 1; done"
  - expect: { command: kubectl exec redis-0 -- redis-cli cluster slots | grep -cx 6379 | grep -x 2, within: 1m }
  - run: { command: kubectl scale statefulset redis --replicas 1 && kubectl wait pod/redis-1 --for delete, within: 1m }
  - expect:
      within: 15s
      command: |
        # CLUSTER SLOTS lists only the primary
        kubectl exec redis-0 -- redis-cli cluster nodes | awk '/slave/ { print "flags of the replica:", $3 }' || exit 2
        slots=$(kubectl exec redis-0 -- redis-cli cluster slots) || exit 2
        [ "$(grep -cx 6379 <<< "$slots")" = 1 ]
