# What machines need if they are containers, by the kind of document. It wins over the user's settings.
KubeletConfiguration:
  # All machines share the host's disk and swap, so they must not react to them.
  failSwapOn: false
  imageGCHighThresholdPercent: 100
  evictionHard:
    nodefs.available: "0%"
    nodefs.inodesFree: "0%"
    imagefs.available: "0%"
KubeProxyConfiguration:
  # A container cannot change the size of the connection tracking table, which belongs to the host.
  conntrack:
    maxPerCore: 0
