# workers.yaml with graceful node shutdown, so that kubelet terminates its pods first.
extends: workers.yaml
kubernetes:
  kubeadm:
    - apiServer:
        extraArgs: { default-unreachable-toleration-seconds: "30" }
    - { kind: KubeletConfiguration, shutdownGracePeriod: 20s, shutdownGracePeriodCriticalPods: 5s }
