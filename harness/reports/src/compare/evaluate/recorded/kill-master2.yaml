# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.
# You may edit `allow` and `worse`; `quorate compare --save` preserves them.
quorate-baseline: 1
scenario: kill-master2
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
  scenario.sha256: a2f1d49f5c70f20a
  topology: stacked-3
  workload: sh-cgi
runs:
- 20270105-185708-52d2
- 20270105-185935-8d77
- 20270105-190154-4b09
- 20270105-190403-b1e5
- 20270105-190612-b1ed
metrics:
  command-to-first-fault:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [58.1778, 51.8914, 54.2434, 39.973, 50.1899]
  bring-up:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [53.5509, 48.1022, 49.8947, 38.0591, 46.9252]
  step-3.fault-to-not-ready:
    unit: s
    worse: either
    allow:
      percent: 20.0
      at-least: 3.0
    samples: [50.4043, 50.1497, 44.2869, 53.168, 49.1352]
  step-6.heal-to-ready:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [13.2246, 13.3133, 8.5323, 10.4795, 14.4444]
  lease-renewal:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [10.2586, 10.3123, 10.2861, 10.2766, 10.2157]
  time-to-healthy:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [4.5434, 4.1875, 3.4103, 3.8336, 13.4013]
  last-check-to-exit:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [8.8959, 6.7779, 3.7215, 7.8345, 3.6612]
  api.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [1.1431, 0.9806, 1.1415, 0.5129, 0.877]
  api.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [4.27, 3.94, 4.76, 5.15, 4.55]
  api.median-latency:
    unit: ms
    worse: higher
    allow:
      percent: 25.0
      at-least: 10.0
    samples: [8.5, 11.7, 10.1, 8.7, 12.3]
  api.p99-latency:
    unit: ms
    worse: higher
    allow:
      percent: 50.0
      at-least: 100.0
    samples: [276.6, 392.6, 518.4, 255.4, 319.7]
  watches-cut:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [9.0, 7.0, 6.0, 6.0, 6.0]
  writes.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [0.9447, 4.0193, 0.0, 0.0, 0.571]
  watch.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [5.0121, 0.5115, 0.7102, 0.0, 0.5703]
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
    samples: [45.0181, 45.0161, 45.02, 45.0221, 45.0338]
  api+reused.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [53.57, 53.57, 60.0, 54.22, 50.56]
