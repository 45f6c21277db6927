#!/usr/bin/env bash
# Labels and taints nodes: labels.sh [label|taint NODE VALUE]...
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf

while [ $# -gt 0 ]; do
  attempts=20
  # Requests fail while etcd elects a new leader, which can happen after a member was added.
  until kubectl "$1" node "$2" "$3" --overwrite; do
    ((--attempts > 0)) || exit 1
    sleep 1
  done
  shift 3
done
