#!/usr/bin/env bash
# Joins a machine to the cluster with kubeadm: join.sh node|prepare|enter IGNORED_PREFLIGHT_ERRORS
#   node     everything, for a machine without a control plane
#   prepare  the certificates and the kubelet of a master, without changing etcd
#   enter    the rest: the etcd member and the control plane of a master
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
  # If this directory does not exist when kubelet starts, kubelet may need up to 20 s to notice it later.
  mkdir -p /etc/kubernetes/manifests
  phase kubelet-start
  ;;
enter)
  finished=preflight,control-plane-prepare/download-certs,control-plane-prepare/certs,control-plane-prepare/kubeconfig,kubelet-start
  kubeadm join --config "$config" --skip-phases="$finished,control-plane-join/mark-control-plane" &
  join=$!
  # Since 1.33, kubelet uses the API server of its own master, and kubeadm waits for kubelet. After its failed attempts, kubelet would try
  # again only up to 40 s later.
  # Connections to 127.0.0.1 may take a detour to the first master.
  api=https://127.0.0.2:6443/readyz
  until curl --insecure --silent --fail --max-time 5 --output /dev/null "$api" || ! kill -0 "$join" 2> /dev/null; do sleep 0.2; done
  systemctl restart kubelet
  wait "$join"
  # With a busy etcd, this request can take so long that the balancer closes it. kubeadm does not repeat it.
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
