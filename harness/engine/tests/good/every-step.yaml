name: every-step
topology:
  extends: stacked-3
  workload: two-kinds.yaml
  kubernetes: { version: 1.34, network-plugin: calico }
always:
  - api: { outage-below: 15s, error-rate-below: 0.5%, latency-p99-below: 2s }
  - api: { error-rate-below: 5% }
  - writes: { none-lost: true }
  - watch: { none-missed: true, none-repeated: true, outage-below: 30s }
  - writes: acknowledged
  - not: { etcd: leaderless }
  - http: { url: "http://master1:30081/", outage-below: 10s, error-rate-below: 1% }
load: { writes: 200 }
finally:
  - run: { command: "true", within: 10s }
  - run: { command: "true", within: 10s, on: masters }
steps:
  - expect: { nodes: ready, within: 5m }
  - expect: { node: master1, is: ready, within: 1m }
  - expect: { node: master2, is: not-ready, within: 1m30s }
  - expect: { daemonset: sh-cgi, pods: one-per-node, within: 2m }
  - expect: { daemonset: sh-cgi, pods: one-per-master, within: 2m }
  - expect: { etcd: healthy, within: 1m }
  - expect: { etcd: healthy, members: 2, within: 1m }
  - expect: { api: reachable, within: 500ms }
  - expect: { api: unreachable, within: 1h }
  - expect: { api: { is: reachable, on: masters }, within: 1m }
  - expect: { api: { is: unreachable, on: [master1, master2] }, within: 1m }
  - expect: { etcd: leaderless, within: 1m }
  - expect: { etcd: alarmed, within: 1m }
  - expect: { writes: acknowledged, within: 1m }
  - expect: { writes: present, within: 1m }
  - hold: { writes: stopped, for: 30s }
  - expect: { lease: kube-scheduler, is: moved, within: 1m }
  - expect: { not: { lease: kube-controller-manager, is: moved }, within: 1m }
  - expect: { pods: connected, of: sh-cgi, within: 1m }
  - hold: { pods: connected, of: sh-cgi, port: 80, for: 1m }
  - hold: 30s
  - kill: balancer
  - start: balancer
  - kill: [master1, master2]
  - start: masters
  - kill: control-plane
  - start: nodes
  - stop-service: { service: etcd, on: master2 }
  - restore: masters
  - stop-service:
      service: haproxy
      on: balancer
  - restore: nodes
  - kill: etcd-leader
  - expect: { node: chosen, is: not-ready, within: 90s }
  - hold: { not: { nodes: ready }, for: 10s }
  - start: chosen
  - expect: { deployment: web, pods: 2, within: 1m }
  - hold: { deployment: web, pods: 2, on: [master1, master2], for: 1m }
  - restart-service: { service: etcd, on: etcd }
  - isolate: etcd-leader
  - restore: chosen
  - stop-service: { on: balancer, service: keepalived }
  - restore: balancer
  - expire: { on: master2, certificate: etcd-peer }
  - restore: master2
  - run: { command: "true", within: 1m, snapshot: saved }
  - partition: { on: master1 }
  - partition: { on: [balancer, master2], from: other-masters, direction: in }
  - partition: { on: minority, from: [master3, balancer], direction: out }
  - block: { on: masters, ports: [2379, 2380] }
  - block: { on: balancer, ports: [6443], direction: out }
  - slow: { on: master2, rate: 1mbit, delay: 100ms, loss: 5% }
  - fill-disk: { on: master2 }
  - fill-disk: { on: master3, leave: 1MiB }
  - slow-disk: { on: etcd-leader, rate: 256KiB }
  - fill-etcd: master1
  - wipe: one-master
  - skew-clock: { on: master1, by: -1m30s }
  - restore: machines
  - kill: one-master as victim
  - expect: { node: victim, is: not-ready, within: 90s }
  - expect: { api: { is: unreachable, on: victim }, within: 30s }
  - start: victim
  - stress-memory: { on: [balancer, master2], leave: 100MiB }
  - expect: { certificates: valid, valid-for: 300d, within: 1m }
  - hold: { certificates: valid, for: 30s }
