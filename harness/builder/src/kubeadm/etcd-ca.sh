#!/usr/bin/env bash
# Creates the certificate authority of etcd and the certificates of its clients.
set -euo pipefail
for part in etcd-ca etcd-healthcheck-client apiserver-etcd-client; do
  kubeadm init phase certs "$part" --config /etc/kubernetes/kubeadm.yaml
done
