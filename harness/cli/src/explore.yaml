name: explore
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 30s }
  - writes: { none-lost: true }
  - containers: { none-crashed: true }
    except:
      - { during: local-fault, plus: 2m }                          # such as an API server that has lost its etcd
      - { containers: [kube-controller-manager, kube-scheduler] }  # they exit when they cannot renew their lease
steps:
  - expect: { nodes: ready, within: 5m }
