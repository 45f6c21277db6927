#!/usr/bin/env bash
# Points the kubelet of this machine to master1.
set -euo pipefail
sed -i -E "s#server: https://.*#server: https://$IP_MASTER1:6443#" /etc/kubernetes/kubelet.conf
systemctl restart kubelet
