#!/usr/bin/env bash
# Transfers etcd leadership to master1. Runs on master1.
set -euo pipefail
cd /etc/kubernetes/pki/etcd
e() { etcdctl --cacert ca.crt --cert server.crt --key server.key "$@"; }
for _ in $(seq 30); do
  if status=$(e endpoint status --write-out fields); then
    me=$(awk '$1 == "\"MemberID\"" { print $3 }' <<<"$status")
    leader=$(awk '$1 == "\"Leader\"" { print $3 }' <<<"$status")
    if [ -n "$me" ] && [ "$me" = "$leader" ]; then exit 0; fi
    all=$(e member list | awk -F ', ' '{ print $5 }' | paste -sd,) || true
    e --endpoints "$all" move-leader "$(e endpoint status | awk -F ', ' '{ print $2 }')" || true
  fi
  sleep 2
done
exit 1
