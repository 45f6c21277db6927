# yaml-language-server: $schema=schema/scenario.json
name: stop-etcd-on-master2
description: |
  Stops and restarts etcd on master2. Afterwards, all nodes must be Ready and each master must run one pod of the sh-cgi
  DaemonSet. For clusters with other machine names or workloads, use stop-etcd.

  A failure means that the cluster depends on a single etcd member, or that the member or its master did not recover.
# This scenario fails on the default topology, whose TCP health check keeps sending requests to a master that has
# lost etcd. To reproduce that failure, add `--topology stacked-3`.
topology: stacked-3-readyz
always:
  - api: { outage-below: 30s }                   # open connections hang until HAProxy closes them
  - api: { connection: new, outage-below: 15s }
  - writes: { none-lost: true }
  - containers: { none-crashed: true }
    except:
      - { during: local-fault, plus: 2m }                          # such as an API server whose etcd is down
      - { containers: [kube-controller-manager, kube-scheduler] }  # these exit if they cannot renew their Lease
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - stop-service: { service: etcd, on: master2 }
  - hold: 30s
  # A DNS pod that is connected to this master's API server can miss new Services for minutes.
  - expect: { cluster: working, within: 4m }
  - restore: master2
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 2m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
