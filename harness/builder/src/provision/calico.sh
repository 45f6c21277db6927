#!/usr/bin/env bash
# Applies Calico's manifest with our settings: calico.sh DIRECTORY
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf

# Requests fail while an etcd member is added.
for _ in $(seq 40); do
  # Server-side, because the definitions are too large for the annotation that a client-side apply adds.
  if kubectl apply --server-side --force-conflicts --kustomize "$1"; then exit 0; fi
  sleep 1
done
exit 1
