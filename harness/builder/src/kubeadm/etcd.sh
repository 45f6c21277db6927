#!/usr/bin/env bash
# Starts an etcd member as a static pod of a standalone kubelet, and waits until it is healthy.
# https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/setup-ha-etcd-with-kubeadm/
# Usage: etcd.sh ADDRESS
set -euo pipefail
address=$1
pki=/etc/kubernetes/pki/etcd

for part in etcd-server etcd-peer etcd-healthcheck-client; do
  kubeadm init phase certs "$part" --config /etc/kubernetes/kubeadm.yaml
done
# The CA key is no longer needed, so do not leave it on the machine.
rm -f "$pki/ca.key"
mkdir -p /etc/kubernetes/manifests
kubeadm init phase etcd local --config /etc/kubernetes/kubeadm.yaml
systemctl daemon-reload
systemctl restart kubelet

for _ in $(seq 300); do
  response=$(curl --silent --show-error --max-time 2 --cacert "$pki/ca.crt" --cert "$pki/healthcheck-client.crt" \
    --key "$pki/healthcheck-client.key" "https://$address:2379/health" 2>&1) || true
  if [[ $response == *'"health":"true"'* ]]; then exit 0; fi
  sleep 0.2
done
echo "the etcd member is not healthy after 60 s: $response" >&2
exit 1
