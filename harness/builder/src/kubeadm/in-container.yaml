# Settings for machines that are containers, keyed by document kind. They override the user's
# patches.
KubeletConfiguration:
  # All machines share the host's disk and swap, so kubelet must ignore both.
  failSwapOn: false
  imageGCHighThresholdPercent: 100
  evictionHard:
    nodefs.available: "0%"
    nodefs.inodesFree: "0%"
    imagefs.available: "0%"
KubeProxyConfiguration:
  # The conntrack table belongs to the host, and a container cannot resize it.
  conntrack:
    maxPerCore: 0
