# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.
# You may edit `allow` and `worse`; `quorate compare --save` preserves them.
quorate-baseline: 1
scenario: stop-etcd
environment:
  containerd: "1.7.24"
  coredns: "1.8.4"
  etcd: "3.5.16"
  host.cpus: "2"
  kubernetes: "1.34.3"
  kubernetes.network-plugin: bridge
  load-balancer.balance: roundrobin
  load-balancer.check: readyz
  load-balancer.client-timeout: 2m
  load-balancer.connect-timeout: 3s
  load-balancer.fall: "3"
  load-balancer.retries: "2"
  load-balancer.rise: "2"
  load-balancer.server-timeout: 2m
  load-balancer.shutdown-sessions: "true"
  machines.balancer: balancer, 1 CPUs, 256MiB
  machines.master1: master, 2 CPUs, 2GiB
  machines.master2: master, 2 CPUs, 2GiB
  machines.master3: master, 2 CPUs, 2GiB
  node-image: 628f68cd9b6246b9
  provider: docker
  quorate: "0.1.0"
  scenario.sha256: 80c7ed5830ce10e7
  topology: stacked-3-readyz
  workload: sh-cgi
runs:
- 20270105-190831-aef0
- 20270105-191014-3ba7
- 20270105-191406-9e9c
- 20270105-191834-a4d3
- 20270105-192251-a695
metrics:
  command-to-first-fault:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [44.653, 55.7375, 87.9917, 85.5152, 45.8247]
  bring-up:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [41.7503, 52.2788, 80.6947, 78.1954, 43.4367]
  lease-renewal:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [10.2715, 10.2485, 10.2677, 10.3066, 10.1547]
  time-to-healthy:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [7.0852, 9.7942, 9.1198, 7.897, 8.5688]
  last-check-to-exit:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [3.9839, 5.7178, 9.8382, 5.2152, 4.9719]
  api.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [0.7661, 0.9359, 0.9453, 1.2717, 0.0]
  api.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [5.75, 2.03, 1.87, 1.74, 1.2]
  api.median-latency:
    unit: ms
    worse: higher
    allow:
      percent: 25.0
      at-least: 10.0
    samples: [7.6, 17.1, 44.0, 23.6, 10.6]
  api.p99-latency:
    unit: ms
    worse: higher
    allow:
      percent: 50.0
      at-least: 100.0
    samples: [178.7, 586.0, 683.9, 730.9, 132.6]
  watches-cut:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [5.0, 4.0, 6.0, 8.0, 5.0]
  writes.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [0.8667, 0.8429, 1.1226, 1.1773, 0.0]
  watch.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [0.6523, 0.5105, 0.859, 4.3005, 0.0]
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
    samples: [11.016, 10.022, 10.056, 11.0392, 8.018]
  api+reused.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [19.3, 5.78, 5.65, 6.32, 3.85]
  step-6.heal-to-ready:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [null, 114.5254, 20.7268, 107.4379, 20.9432]
  step-3.fault-to-not-ready:
    unit: s
    worse: either
    allow:
      percent: 20.0
      at-least: 3.0
    samples: [null, null, 48.6968, 44.2546, 49.0694]
