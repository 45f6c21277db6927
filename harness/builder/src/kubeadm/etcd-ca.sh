#!/usr/bin/env bash
# Creates the etcd CA and the client certificates for health checks and the API servers.
set -euo pipefail
for part in etcd-ca etcd-healthcheck-client apiserver-etcd-client; do
  kubeadm init phase certs "$part" --config /etc/kubernetes/kubeadm.yaml
done
