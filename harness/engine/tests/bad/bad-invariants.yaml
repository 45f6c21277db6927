name: bad-invariants
topology: stacked-3
always:
  - api: {}
  - api: { error-rate-below: 5 }
  - api: { error-rate-below: 101%, latency-p99-below: 2 }
  - writes: { none-lost: false }
  - writes: { none-lots: true }
  - watch: continuous
  - watch: { outage-below: 30 }
  - http: { url: "http://master1:30081/" }
  - http: { url: "http://master1:30081/", error-rate-below: 1 }
steps:
  - expect: { writes: gone, within: 10s }
  - expect: { lease: kube-schedulr, is: moved, within: 10s }
  - expect: { lease: kube-scheduler, is: lost, within: 10s }
  - expect: { pods: connected, within: 10s }
  - expect: { pods: connected, of: sh-cgi, port: 70000, within: 10s }
  - expect: { etcd: leaderless, members: 3, within: 10s }
  - expect: { api: { is: reachable, on: balancer }, within: 10s }
  - expect: { api: { is: reachable, on: one-master }, within: 10s }
  - hold: { writes: stopped, within: 10s }
