name: slow-disks
description: All disks of etcd are slow. A leader that waits for its disk too long is replaced.
topology: stacked-3-readyz
steps:
  - slow-disk: { on: masters, rate: 32KiB }
  - hold: 20s
