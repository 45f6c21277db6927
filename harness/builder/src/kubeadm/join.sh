#!/usr/bin/env bash
# Joins a machine to the cluster with kubeadm.
# Usage: join.sh node|prepare|enter IGNORED_PREFLIGHT_ERRORS
#   node     join a worker
#   prepare  set up a master's certificates and kubelet, without modifying etcd
#   enter    add a master's etcd member and start its control plane
set -euo pipefail
part=$1 ignored=$2
done=/etc/kubernetes/quorate-joined-$part
config=/etc/kubernetes/kubeadm.yaml
if [ -e "$done" ]; then exit 0; fi

phase() { echo "== kubeadm join phase $*" && kubeadm join phase "$@" --config "$config"; }

case $part in
node)
  kubeadm join --config "$config" --ignore-preflight-errors="$ignored"
  ;;
prepare)
  phase preflight --ignore-preflight-errors="$ignored"
  for part in download-certs certs kubeconfig; do phase control-plane-prepare "$part"; done
  # If this directory is missing when kubelet starts, kubelet can take up to 20 s to notice it.
  mkdir -p /etc/kubernetes/manifests
  phase kubelet-start
  ;;
enter)
  finished=preflight,control-plane-prepare/download-certs,control-plane-prepare/certs,control-plane-prepare/kubeconfig,kubelet-start
  kubeadm join --config "$config" --skip-phases="$finished,control-plane-join/mark-control-plane" &
  join=$!
  # Since 1.33, kubelet uses its local API server, and kubeadm waits for kubelet. Restart kubelet as
  # soon as that server is ready, to skip a retry backoff of up to 40 s. Probe 127.0.0.2, because
  # detour.sh may redirect 127.0.0.1 to the first master.
  api=https://127.0.0.2:6443/readyz
  until curl --insecure --silent --fail --max-time 5 --output /dev/null "$api" || ! kill -0 "$join" 2> /dev/null; do sleep 0.2; done
  systemctl restart kubelet
  wait "$join"
  # If etcd is busy, the load balancer can time out this request, and kubeadm does not retry it.
  mark() {
    for _ in $(seq 10); do
      phase control-plane-join mark-control-plane && return
      sleep 1
    done
    return 1
  }
  mark
  install -D -m 600 /etc/kubernetes/admin.conf ~root/.kube/config
  ;;
esac
touch "$done"
