# Metrics of earlier runs, used by `quorate compare` and `quorate run --baseline`.
# You may edit `allow` and `worse`; `quorate compare --save` preserves them.
quorate-baseline: 1
scenario: quorum-lost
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
  scenario.sha256: b17221835acdbb38
  topology: stacked-3
  workload: sh-cgi
runs:
- 20270105-193945-385a
- 20270105-194145-8253
- 20270105-194346-4cc8
- 20270105-194546-d238
- 20270105-194746-5cfd
metrics:
  command-to-first-fault:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [49.819, 46.543, 46.959, 47.7172, 50.662]
  bring-up:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [47.4101, 42.4716, 44.5892, 45.4967, 47.6616]
  lease-renewal:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [10.4021, 10.5065, 10.4697, 10.5479, 10.5129]
  time-to-healthy:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 3.0
    samples: [13.2263, 16.6866, 16.6765, 19.0719, 15.4169]
  last-check-to-exit:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 5.0
    samples: [7.4048, 5.7487, 5.9152, 5.6395, 5.4028]
  api.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [44.5529, 46.0947, 46.317, 44.4542, 42.7601]
  api.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [63.64, 59.51, 61.68, 59.12, 58.27]
  api.median-latency:
    unit: ms
    worse: higher
    allow:
      percent: 25.0
      at-least: 10.0
    samples: [58.3, 26.2, 27.5, 19.8, 25.0]
  api.p99-latency:
    unit: ms
    worse: higher
    allow:
      percent: 50.0
      at-least: 100.0
    samples: [4134.3, 3569.2, 3862.1, 3841.9, 3940.3]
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
    samples: [44.3395, 46.3452, 46.3664, 44.6562, 42.6443]
  watch.longest-gap:
    unit: s
    worse: higher
    allow:
      percent: 50.0
      at-least: 5.0
    samples: [45.8957, 46.6542, 46.4752, 44.957, 43.8254]
  etcd.elections:
    unit: times
    worse: higher
    allow:
      percent: 50.0
      at-least: 2.0
    samples: [1.0, 1.0, 1.0, 1.0, 1.0]
  api+reused.longest-outage:
    unit: s
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [44.4573, 45.8507, 46.2054, 45.0788, 45.1195]
  api+reused.failed-requests:
    unit: "%"
    worse: higher
    allow:
      percent: 25.0
      at-least: 1.0
    samples: [66.15, 63.38, 65.22, 65.22, 67.16]
