#!/usr/bin/env bash
# Applies the Calico Kustomization.
# Usage: calico.sh DIRECTORY
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf

# Retry, because API requests fail while an etcd member is being added.
for _ in $(seq 40); do
  # The CRDs are too large for the annotation that client-side apply adds.
  if kubectl apply --server-side --force-conflicts --kustomize "$1"; then exit 0; fi
  sleep 1
done
exit 1
