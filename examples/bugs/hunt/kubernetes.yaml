# Run with: quorate explore bugs/hunt/kubernetes.yaml --kubernetes-version 1.37 --for 2h
name: kubernetes
description: A starting point for `quorate explore`, with three masters and an application on two workers.
topology: stacked-3-workers
workload: web
always:
  - api: { outage-below: 3m }                    # open connections hang while their master has no etcd
  - api: { connection: new, outage-below: 30s }
  - writes: { none-lost: true }
  - http: { url: "http://web.default.svc/", from: workers, outage-below: 30s }
    except: { during: local-fault }
  - containers: { none-crashed: true }
    except:
      - { during: local-fault, plus: 2m }                          # for example, an API server that lost its etcd member
      - { containers: [kube-controller-manager, kube-scheduler] }  # these exit when they cannot renew their Lease
steps:
  - expect: { deployment: web, pods: 4, within: 5m }
  - run: { command: ./repair-containerd.sh, on: nodes }
finally:
  - run: { command: rm -f /etc/systemd/system/containerd.service.d/empty-results.conf, on: nodes }
