# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.
# You may edit `allow` and `worse`; `quorate compare --save` preserves them.
quorate-baseline: 1
scenario: balancer-lost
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
  scenario.sha256: 9fa8ca28538dc21e
  topology: stacked-3
  workload: sh-cgi
runs:
- 20270105-193302-2ae0
- 20270105-193424-046f
- 20270105-193545-4461
- 20270105-193704-f7e8
- 20270105-193824-6290
metrics:
  command-to-first-fault:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [46.8396, 47.4757, 44.0822, 44.9832, 45.9287]
  bring-up:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [44.4339, 45.2521, 41.7481, 42.6699, 43.5605]
  lease-renewal:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [10.2509, 10.2202, 10.169, 10.1563, 10.1421]
  time-to-healthy:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [5.0915, 3.7438, 3.3945, 3.7356, 4.0242]
  last-check-to-exit:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [4.3345, 3.9318, 4.2256, 4.2046, 5.4409]
  api.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [19.7672, 20.2656, 19.5589, 20.517, 20.5095]
  api.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [57.89, 60.16, 59.38, 61.42, 61.54]
  api.median-latency:
    unit: ms
    worse: higher
    allow:
      percent: 25.0
      at-least: 10.0
    samples: [15.9, 15.3, 12.6, 12.8, 18.7]
  api.p99-latency:
    unit: ms
    worse: higher
    allow:
      percent: 50.0
      at-least: 100.0
    samples: [2058.0, 2075.8, 2120.9, 2105.7, 2067.5]
  watches-cut:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [8.0, 8.0, 8.0, 8.0, 8.0]
  writes.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [19.5225, 20.3119, 19.2947, 20.8202, 20.537]
  watch.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [19.7955, 20.5314, 19.4623, 20.6093, 20.672]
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
    samples: [20.0305, 21.0211, 19.0626, 21.0166, 21.0453]
  api+reused.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [60.61, 65.63, 53.13, 65.63, 63.64]
