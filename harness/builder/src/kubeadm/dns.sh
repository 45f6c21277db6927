#!/usr/bin/env bash
# Starts the DNS of the cluster: dns.sh COREFILE
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf
corefile=$1

start() {
  # kubeadm keeps an existing configuration.
  kubectl create configmap coredns --namespace kube-system --from-file Corefile="$corefile" ||
    kubectl get configmap coredns --namespace kube-system || return
  kubeadm init phase addon coredns --config /etc/kubernetes/kubeadm.yaml
}

# Requests fail while an etcd member is added.
for _ in $(seq 40); do
  if start; then exit 0; fi
  sleep 1
done
exit 1
