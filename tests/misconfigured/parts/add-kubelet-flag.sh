#!/usr/bin/env bash
# Adds a flag that was removed in Kubernetes 1.27. It takes effect when kubelet next restarts.
set -euo pipefail
file=/var/lib/kubelet/kubeadm-flags.env
systemctl cat kubelet | grep -F "$file"
sed -i 's/^KUBELET_KUBEADM_ARGS="/&--container-runtime=remote /' "$file"
grep -F -- --container-runtime=remote "$file"
