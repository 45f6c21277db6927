name: leader-freezes
description: Pauses the etcd leader. Writes fail until the other members elect a new one.
topology: stacked-3-readyz
steps:
  - pause: etcd-leader
  - hold: 15s
