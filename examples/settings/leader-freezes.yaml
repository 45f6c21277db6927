name: leader-freezes
description: The etcd leader freezes. Nobody can write until the other members have elected a new one.
topology: stacked-3-readyz
steps:
  - pause: etcd-leader
  - hold: 15s
