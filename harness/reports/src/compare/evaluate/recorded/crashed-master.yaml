# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.
# You may edit `allow` and `worse`; `quorate compare --save` preserves them.
quorate-baseline: 1
scenario: crashed-master
environment:
  containerd: "1.7.24"
  coredns: "1.8.4"
  etcd: "3.5.16"
  host.cpus: "2"
  kubernetes: "1.34.3"
  kubernetes.network-plugin: bridge
  load-balancer.balance: roundrobin
  load-balancer.check: tcp
  load-balancer.client-timeout: 5s
  load-balancer.connect-timeout: 3s
  load-balancer.fall: "3"
  load-balancer.retries: "2"
  load-balancer.rise: "2"
  load-balancer.server-timeout: 5s
  load-balancer.shutdown-sessions: "false"
  machines.balancer: balancer, 1 CPUs, 256MiB
  machines.master1: master, 2 CPUs, 2GiB
  machines.master2: master, 2 CPUs, 2GiB
  machines.master3: master, 2 CPUs, 2GiB
  node-image: 628f68cd9b6246b9
  provider: docker
  quorate: "0.1.0"
  scenario.sha256: 0575f798257018d0
  topology: stacked-3
  workload: sh-cgi
runs:
- 20270105-192708-de55
- 20270105-192816-4577
- 20270105-192924-8780
- 20270105-193034-42b1
- 20270105-193157-71c5
metrics:
  command-to-first-fault:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [45.6145, 45.9329, 45.9255, 47.528, 43.2227]
  bring-up:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [43.4472, 43.4319, 43.7293, 45.2873, 40.9836]
  lease-renewal:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [10.2927, 10.1852, 10.2045, 10.1563, 10.2102]
  time-to-healthy:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [3.6788, 3.8695, 4.8895, 8.8072, 3.5151]
  last-check-to-exit:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [4.4969, 4.5302, 4.5427, 4.7108, 4.3894]
  api.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [0.5103, 0.618, 0.5066, 0.0, 0.0]
  api.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [8.75, 8.64, 8.33, 7.75, 7.69]
  api.median-latency:
    unit: ms
    worse: higher
    allow:
      percent: 25.0
      at-least: 10.0
    samples: [16.7, 18.9, 26.2, 17.2, 20.0]
  api.p99-latency:
    unit: ms
    worse: higher
    allow:
      percent: 50.0
      at-least: 100.0
    samples: [3552.7, 3631.1, 3926.2, 171.9, 3292.4]
  watches-cut:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [2.0, 4.0, 2.0, 6.0, 3.0]
  writes.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [0.0, 0.0, 0.0, 0.0, 0.0]
  watch.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [8.9016, 8.2514, 4.9974, 0.0, 0.0]
  etcd.elections:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [0.0, 0.0, 0.0, 0.0, 0.0]
  api+reused.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [7.0498, 8.0103, 4.0372, 14.0306, 4.0763]
  api+reused.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [35.0, 38.1, 18.18, 42.42, 20.0]
