#!/usr/bin/env bash
# Kills the controller manager on this machine and deletes its lease, so that another one takes over at once instead of waiting until
# the lease expires. kubelet restarts the killed one.
set -euo pipefail
before=$(static_pod_pid kube-controller-manager)
[ -n "$before" ] || { echo "no controller manager is running" >&2; exit 1; }
kill "$before"
for _ in $(seq 100); do
  kill -0 "$before" 2>/dev/null || break
  sleep 0.05
done
if kill -0 "$before" 2>/dev/null; then echo "the controller manager did not stop" >&2; exit 1; fi
# Requests fail while etcd elects a new leader, which can happen after a member was added.
for _ in $(seq 20); do
  kubectl --kubeconfig /etc/kubernetes/admin.conf --namespace kube-system \
    delete lease kube-controller-manager --ignore-not-found && exit
  sleep 1
done
exit 1
