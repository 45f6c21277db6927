# yaml-language-server: $schema=schema/scenario.json
name: renewed-certificates
description: |
  Renews all certificates with kubeadm, one master at a time. Then expires the certificates of all API servers, which
  makes the API unusable, and renews them again.

  A failure means that a server still uses its old certificate, or that the cluster does not recover.
topology: stacked-3
always:
  - writes: { none-lost: true }
steps:
  - expect: { certificates: valid, within: 1m }
  - run:
      on: masters
      within: 5m
      command: &renew |
        # renew all certificates, and restart the control plane
        kubeadm certs renew all
        for name in etcd kube-apiserver kube-controller-manager kube-scheduler; do
          # A component that has lost its Lease may already be restarting.
          kill -KILL "$(static_pod_pid "$name")" || true
        done
        until curl --silent --fail --insecure --output /dev/null https://127.0.0.1:6443/readyz; do sleep 1; done
  - expect: { certificates: valid, valid-for: 364d, within: 2m }
  - expire: { on: masters, certificate: apiserver }
  - expect: { api: unreachable, within: 1m }
  - run: { command: *renew, on: masters, within: 5m, repairs: masters }
  - expect: { certificates: valid, valid-for: 364d, within: 2m }
  - expect: { nodes: ready, within: 5m }
  - expect: { controllers: working, within: 5m }
