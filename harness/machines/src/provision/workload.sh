#!/usr/bin/env bash
# Removes the taints from the masters and applies a manifest when all nodes are ready: workload.sh MANIFEST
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
# A node is Ready a moment before it loses this taint.
all_ready() {
  local taints
  taints=$(kubectl get nodes -o 'jsonpath={.items[*].spec.taints[*].key}') && [[ $taints != *node.kubernetes.io/not-ready* ]]
}

retry untaint
# Otherwise, all pods go to the nodes that are ready first. A later check names a node that is not.
retry all_ready || true
retry kubectl apply -f "$1"
