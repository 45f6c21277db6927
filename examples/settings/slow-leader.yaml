name: slow-leader
description: The disk of the etcd leader is slow. A leader that waits for its disk too long is replaced.
topology: stacked-3-readyz
steps:
  - slow-disk: { on: etcd-leader, rate: 16KiB }
  - hold: 25s
