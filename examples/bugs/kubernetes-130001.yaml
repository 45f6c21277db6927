# bug: [kubernetes#130001](https://github.com/kubernetes/kubernetes/issues/130001): after a restart, kubelet stops reporting the status of its node, and never requests a serving certificate
# affected: kubernetes.version=1.32.2
# fixed: kubernetes.version=1.32.3
# reason: there is no request for kubelet-serving
name: kubernetes-130001
description: Restarts kubelet while its node's status is unchanged. kubelet must request a serving certificate.
topology: { extends: single, kubernetes: { version: 1.32.3 } }
steps:
  # Any change to the node hides the bug, so let its status settle.
  - hold: 40s
  - fault:
      name: no-serving-certificate
      on: master1
      # Without `podCIDR`, kubelet discovers its pod network on each start, which counts as a change.
      inject: |
        cp /var/lib/kubelet/config.yaml original.yaml
        echo 'serverTLSBootstrap: true' >> /var/lib/kubelet/config.yaml
        echo "podCIDR: $(kubectl get node master1 --output 'jsonpath={.spec.podCIDR}')" >> /var/lib/kubelet/config.yaml
      verify: grep serverTLSBootstrap /var/lib/kubelet/config.yaml
      revert: cp original.yaml /var/lib/kubelet/config.yaml && systemctl restart kubelet
  - restart-service: { service: kubelet, on: master1 }
  - expect:
      within: 45s
      on: master1
      command: |
        # kubelet has requested a serving certificate
        requests=$(kubectl get certificatesigningrequests) || exit 2
        grep kubernetes.io/kubelet-serving <<< "$requests" || { echo 'there is no request for kubelet-serving'; exit 1; }
  - restore: master1
