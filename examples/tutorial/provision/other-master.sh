#!/usr/bin/env bash
# Joins master2 or master3 to the cluster.
set -euo pipefail

options=()
if [ -e /.dockerenv ]; then options=(--ignore-preflight-errors=all); fi

if [ ! -e /etc/kubernetes/kubelet.conf ]; then
  kubeadm join "$NETWORK.200:6443" --control-plane --apiserver-advertise-address "$ADDRESS" \
    --token "$TOKEN" --discovery-token-unsafe-skip-ca-verification --certificate-key "$CERTIFICATE_KEY" \
    --skip-phases control-plane-join/mark-control-plane "${options[@]}"
fi
install -D -m 600 /etc/kubernetes/admin.conf ~/.kube/config

retry() {
  for _ in $(seq 150); do
    if "$@"; then return; fi
    sleep 2
  done
  return 1
}

# The load balancer routes requests to the new API server before it is ready.
retry curl --silent --fail --insecure --output /dev/null "https://$ADDRESS:6443/readyz"
# kubeadm aborts this phase after a single failed request.
retry kubeadm join phase control-plane-join mark-control-plane --control-plane
retry kubectl patch node "$HOSTNAME" --type merge --patch '{"spec": {"taints": null}}'

kubectl wait --for condition=Ready --timeout 5m node "$HOSTNAME"
retry kubectl wait --for condition=Ready pod --selector name=sh-cgi --field-selector "spec.nodeName=$HOSTNAME"

# Both CoreDNS pods started on master1. Spread them, so that DNS survives the loss of a master.
if [ "${HOSTNAME%%.*}" = master3 ] && [ -n "$(retry kubectl --namespace kube-system get deployment coredns --ignore-not-found)" ]; then
  retry kubectl --namespace kube-system rollout restart deployment coredns
  retry kubectl --namespace kube-system rollout status deployment coredns --timeout 1s
fi
kubectl get nodes,pods -o wide
