#!/usr/bin/env bash
# Gives this machine's API server an etcd client certificate that kubeadm does not manage, then
# replaces it with an expired one.
set -euo pipefail
cd /etc/kubernetes
# Use a separate file, because other etcd clients may share kubeadm's certificate.
cp -p pki/apiserver-etcd-client.crt pki/etcd-client.crt
mv manifests/kube-apiserver.yaml .
sed -i 's#--etcd-certfile=.*#--etcd-certfile=/etc/kubernetes/pki/etcd-client.crt#' kube-apiserver.yaml
grep -F pki/etcd-client.crt kube-apiserver.yaml
until running=$(crictl ps --quiet --name '^kube-apiserver$') && [ -z "$running" ]; do sleep 1; done
mv kube-apiserver.yaml manifests/
until kubectl --kubeconfig admin.conf --server "https://$IP_MASTER1:6443" --request-timeout 5s get --raw /readyz; do sleep 2; done
# Let the API server connect to etcd. Established connections survive the expiry.
sleep 20
cd pki
openssl req -new -key apiserver-etcd-client.key -subj /CN=kube-apiserver-etcd-client |
  openssl x509 -req -CA etcd/ca.crt -CAkey etcd/ca.key -set_serial "$(date +%s)" -days 0 \
    -extfile <(printf 'keyUsage=critical,digitalSignature,keyEncipherment\nextendedKeyUsage=clientAuth\n') -out etcd-client.new
mv etcd-client.new etcd-client.crt
sleep 2
if openssl x509 -in etcd-client.crt -noout -checkend 0; then exit 1; fi
