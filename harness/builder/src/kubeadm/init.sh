#!/usr/bin/env bash
# Runs `kubeadm init` on the first master, unless the cluster is already initialized.
# Usage: init.sh IGNORED_PREFLIGHT_ERRORS SKIPPED_PHASES
set -euo pipefail
if [ -e /etc/kubernetes/admin.conf ] && [ -e /etc/kubernetes/quorate-initialized ]; then exit 0; fi
# The output is saved as an artifact, so it must not contain secrets.
kubeadm init --config /etc/kubernetes/kubeadm.yaml --upload-certs --ignore-preflight-errors="$1" --skip-phases="$2" \
  --skip-token-print --skip-certificate-key-print
install -D -m 600 /etc/kubernetes/admin.conf ~root/.kube/config
touch /etc/kubernetes/quorate-initialized
