name: x
topology: stacked-3
steps:
  - expect: { etcd: healthy, members: 4, within: 1m }
