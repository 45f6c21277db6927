# The same, but kubelet ends its pods before the machine shuts down.
extends: workers.yaml
kubernetes:
  kubeadm:
    - apiServer:
        extraArgs: { default-unreachable-toleration-seconds: "30" }
    - { kind: KubeletConfiguration, shutdownGracePeriod: 20s, shutdownGracePeriodCriticalPods: 5s }
