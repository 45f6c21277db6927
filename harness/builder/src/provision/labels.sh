#!/usr/bin/env bash
# Labels and taints nodes.
# Usage: labels.sh [label|taint NODE VALUE]...
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf

while [ $# -gt 0 ]; do
  attempts=20
  # Retry, because adding an etcd member can trigger a leader election, during which requests fail.
  until kubectl "$1" node "$2" "$3" --overwrite; do
    ((--attempts > 0)) || exit 1
    sleep 1
  done
  shift 3
done
