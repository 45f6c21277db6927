#!/usr/bin/env bash
# Moves this machine's etcd data directory to a tmpfs.
set -euo pipefail
cd /etc/kubernetes
mv manifests/etcd.yaml .
while pgrep -x etcd >/dev/null; do sleep 1; done
mv /var/lib/etcd/member /var/lib/etcd-member
echo 'tmpfs /var/lib/etcd tmpfs size=512m,mode=0700 0 0' >>/etc/fstab
mount /var/lib/etcd
mv /var/lib/etcd-member /var/lib/etcd/member
mv etcd.yaml manifests/
cd pki/etcd
until etcdctl --cacert ca.crt --cert server.crt --key server.key endpoint health; do sleep 1; done
