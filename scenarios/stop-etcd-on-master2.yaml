# yaml-language-server: $schema=schema/scenario.json
name: stop-etcd-on-master2
description: |
  etcd stops on master2 and starts again. Afterwards, all nodes must be Ready and each master must run one pod of the
  DaemonSet. For clusters with other machine names or workloads, use stop-etcd.

  A failure means that the cluster depends on a single etcd member, or that the member or its master did not recover.
# The default topology, stacked-3, fails this: its balancer only checks the port, so it keeps sending requests to the
# master without etcd. To see that, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until the balancer closes them
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
  - containers: { none-crashed: true }
    except:
      - { during: local-fault, plus: 2m }                          # such as an API server that has lost its etcd
      - { containers: [kube-controller-manager, kube-scheduler] }  # they exit when they cannot renew their lease
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - stop-service: { service: etcd, on: master2 }
  - hold: 30s
  # A DNS pod that watches this API server misses new Services for minutes: see finding 15.
  - expect: { cluster: working, within: 4m }
  - restore: master2
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 2m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
