name: explore
always:
  - api: { outage-below: 3m }                    # open connections hang while their master's etcd is down
  - api: { connection: new, outage-below: 30s }
  - writes: { none-lost: true }
  - containers: { none-crashed: true }
    except:
      - { during: local-fault, plus: 2m }                          # for example, an API server that lost its etcd member
      - { containers: [kube-controller-manager, kube-scheduler] }  # these exit if they cannot renew their Lease
steps:
  - expect: { nodes: ready, within: 5m }
