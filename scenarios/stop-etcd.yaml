# yaml-language-server: $schema=schema/scenario.json
name: stop-etcd
description: |
  Stops one of three etcd members while its master keeps running, then restarts the member.

  A failure means that the API was unavailable for too long, or that the member did not catch up. Upgrading or
  defragmenting etcd one member at a time would then cause outages.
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
  - expect: { etcd: healthy, within: 1m }
  - stop-service: { service: etcd, on: not-etcd-leader }
  - hold: 30s
  # A pod that watches this master's API server, such as CoreDNS, gets no updates until kubelet restarts the server or
  # the watch expires. client-go renews a watch after at most ten minutes. Stale DNS is reported as a warning.
  - expect: { cluster: working, within: 11m }
  - restore: chosen
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 2m }
