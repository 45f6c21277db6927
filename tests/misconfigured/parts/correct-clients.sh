#!/usr/bin/env bash
# Applies the suggested fixes: kubelet and the controller manager use the load balancer, and the API
# server uses all etcd members.
set -euo pipefail
cd /etc/kubernetes
sed -i -E "s#server: https://.*#server: https://$IP_BALANCER:6443#" kubelet.conf controller-manager.conf
mv manifests/kube-{apiserver,controller-manager}.yaml .
sed -i "s#--etcd-servers=.*#--etcd-servers=https://$IP_MASTER1:2379,https://$IP_MASTER2:2379,https://$IP_MASTER3:2379#" kube-apiserver.yaml
while ss -Hltn 'sport = :6443 or sport = :10257' | grep -q .; do sleep 1; done
mv kube-{apiserver,controller-manager}.yaml manifests/
systemctl restart kubelet
until curl --silent --fail --insecure https://localhost:6443/readyz; do sleep 2; done
