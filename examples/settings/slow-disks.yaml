name: slow-disks
description: All disks of etcd are slow. If all masters fail the balancer's check, nobody gets an answer.
topology: stacked-3
steps:
  - slow-disk: { on: masters, rate: 48KiB }
  - hold: 25s
