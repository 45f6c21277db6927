# yaml-language-server: $schema=schema/scenario.json
name: stop-etcd
description: |
  One of three etcd members stops while its master keeps running, and starts again.

  A failure means that the cluster depends on a single etcd member: clients lost the API for too long, or the member
  did not catch up. Upgrading or defragmenting etcd member by member will then cause outages.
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
  - expect: { etcd: healthy, within: 1m }
  - stop-service: { service: etcd, on: not-etcd-leader }
  - hold: 30s
  # A pod of the DNS that watches this API server misses new Services for minutes: see finding 15.
  - expect: { cluster: working, within: 4m }
  - restore: chosen
  - expect: { etcd: healthy, within: 2m }
  - expect: { nodes: ready, within: 2m }
