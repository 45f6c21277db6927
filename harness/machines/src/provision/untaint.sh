#!/usr/bin/env bash
# Removes the taints from the masters.
set -euo pipefail
export KUBECONFIG=/etc/kubernetes/admin.conf

# Requests fail while etcd elects a new leader, which can happen after a member was added.
retry() {
  for _ in $(seq 40); do
    "$@" && return
    sleep 1
  done
  return 1
}
untaint() {
  local taint
  for taint in node-role.kubernetes.io/master node-role.kubernetes.io/control-plane; do
    kubectl taint nodes --all "$taint-" 2>&1 | grep -v 'not found' || true
  done
  kubectl get nodes -o jsonpath='{range .items[*]}{.metadata.name}{" "}{.spec.taints[*].key}{"\n"}{end}' |
    awk '/node-role.kubernetes.io\/(master|control-plane)/ { print "still tainted: " $1; bad = 1 } END { exit bad }'
}

retry untaint
