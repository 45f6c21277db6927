#!/usr/bin/env bash
# Adds a flag that Kubernetes 1.27 has removed. kubelet reads it when it starts the next time.
set -euo pipefail
file=/var/lib/kubelet/kubeadm-flags.env
systemctl cat kubelet | grep -F "$file"
sed -i 's/^KUBELET_KUBEADM_ARGS="/&--container-runtime=remote /' "$file"
grep -F -- --container-runtime=remote "$file"
