name: slow-leader
description: Throttles the etcd leader's disk. A leader that stalls for longer than the election timeout is replaced.
topology: stacked-3-readyz
steps:
  - slow-disk: { on: etcd-leader, rate: 16KiB }
  - hold: 25s
