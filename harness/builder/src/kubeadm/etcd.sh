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

# AppArmor's profile for curl would not let it read these keys.
SECONDS=0
while ((SECONDS < 60)); do
  if response=$(etcdctl endpoint health --command-timeout 2s --endpoints "https://$address:2379" --cacert "$pki/ca.crt" \
    --cert "$pki/healthcheck-client.crt" --key "$pki/healthcheck-client.key" 2>&1); then exit 0; fi
  sleep 0.2
done
echo "the etcd member is not healthy after 60 s: $response" >&2
exit 1
