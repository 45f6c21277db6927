name: unknown-workload
topology: stacked-3
steps:
  - expect: { daemonset: sh-cgj, pods: one-per-master, within: 1m }
  - expect: { deployment: web, pods: 2, within: 1m }
  - expect: { pods: connected, of: shcgi, within: 1m }
  - kill: worker-of sh-cgj
