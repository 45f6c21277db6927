#!/usr/bin/env bash
# Points this machine's kubelet at master1.
set -euo pipefail
sed -i -E "s#server: https://.*#server: https://$IP_MASTER1:6443#" /etc/kubernetes/kubelet.conf
systemctl restart kubelet
