#!/usr/bin/env bash
# Adds an etcd member that never starts.
set -euo pipefail
cd /etc/kubernetes/pki/etcd
for _ in $(seq 20); do
  if etcdctl --cacert ca.crt --cert server.crt --key server.key member add master4 --peer-urls "https://${IP_MASTER1%.*}.40:2380"; then exit 0; fi
  sleep 2
done
exit 1
