#!/usr/bin/env bash
# Installs CoreDNS with the given configuration.
# Usage: dns.sh COREFILE
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf
corefile=$1

start() {
  # Create the ConfigMap first, because kubeadm does not overwrite an existing one.
  kubectl create configmap coredns --namespace kube-system --from-file Corefile="$corefile" ||
    kubectl get configmap coredns --namespace kube-system || return
  kubeadm init phase addon coredns --config /etc/kubernetes/kubeadm.yaml
}

# Retry, because API requests fail while an etcd member is being added.
for _ in $(seq 40); do
  if start; then exit 0; fi
  sleep 1
done
exit 1
