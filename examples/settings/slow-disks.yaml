name: slow-disks
description: Throttles every etcd disk. If all masters fail the load balancer's health check, the API is unreachable.
topology: stacked-3
steps:
  - slow-disk: { on: masters, rate: 48KiB }
  - hold: 25s
