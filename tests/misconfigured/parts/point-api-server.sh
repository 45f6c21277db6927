#!/usr/bin/env bash
# Points this machine's API server at the etcd member on master1.
set -euo pipefail
cd /etc/kubernetes
own=$(sed -n 's/^ *- --advertise-address=//p' manifests/kube-apiserver.yaml)
[ -n "$own" ]
mv manifests/kube-apiserver.yaml .
sed -i "s#--etcd-servers=.*#--etcd-servers=https://$IP_MASTER1:2379#" kube-apiserver.yaml
grep -F -- "--etcd-servers=https://$IP_MASTER1:2379" kube-apiserver.yaml
until running=$(crictl ps --quiet --name '^kube-apiserver$') && [ -z "$running" ]; do sleep 1; done
mv kube-apiserver.yaml manifests/
until kubectl --kubeconfig admin.conf --server "https://$own:6443" --request-timeout 5s get --raw /readyz; do sleep 2; done
# Let the API server's clients reconnect.
sleep 15
