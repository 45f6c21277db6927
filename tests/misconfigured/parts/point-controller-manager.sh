#!/usr/bin/env bash
# Points this machine's controller manager at master1.
set -euo pipefail
cd /etc/kubernetes
sed -i -E "s#server: https://.*#server: https://$IP_MASTER1:6443#" controller-manager.conf
mv manifests/kube-controller-manager.yaml .
while ss -Hltn 'sport = :10257' | grep -q .; do sleep 1; done
mv kube-controller-manager.yaml manifests/
until ss -Hltn 'sport = :10257' | grep -q .; do sleep 1; done
