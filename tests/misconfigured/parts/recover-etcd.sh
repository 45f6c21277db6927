#!/usr/bin/env bash
# Rebuilds etcd from master1, as after a loss of quorum, but leaves `--force-new-cluster` in place.
set -euo pipefail
on() { ssh -F "$SSH_CONFIG" "$1" sudo bash -euo pipefail -s <<<"$2"; }
pki=/etc/kubernetes/pki/etcd
etcd() { on master1 "etcdctl --cacert $pki/ca.crt --cert $pki/server.crt --key $pki/server.key $*"; }
gone() { on "$1" "until running=\$(crictl ps --quiet --name '^$2\$') && [ -z \"\$running\" ]; do sleep 1; done"; }
masters=(master1 master2 master3)
live=/etc/kubernetes/manifests
aside=/etc/kubernetes/stopped

# Stop the API servers first, so that etcd has no writes in flight.
for master in "${masters[@]}"; do on "$master" "mkdir -p $aside; mv $live/kube-{apiserver,controller-manager,scheduler}.yaml $aside/"; done
for master in "${masters[@]}"; do gone "$master" kube-apiserver; done
sleep 3
for master in "${masters[@]}"; do on "$master" "mv $live/etcd.yaml $aside/"; done
for master in "${masters[@]}"; do gone "$master" etcd; done

on master1 "sed -i -E 's#^( *)- --data-dir=.*#&\\n\\1- --force-new-cluster#' $aside/etcd.yaml
  grep -F -- --force-new-cluster $aside/etcd.yaml
  mv $aside/etcd.yaml $live/"
until etcd endpoint health; do sleep 2; done

for master in master2 master3; do
  name=$(on "$master" "sed -n 's/^ *- --name=//p' $aside/etcd.yaml")
  url=$(on "$master" "sed -n 's/^ *- --initial-advertise-peer-urls=//p' $aside/etcd.yaml")
  until etcd member list | grep -F "$url"; do
    etcd member add "$name" --learner --peer-urls "$url" || sleep 2
  done
  list=$(etcd member list)
  id=$(awk -F ', ' -v url="$url" '$4 == url { print $1 }' <<<"$list")
  members=$(awk -F ', ' -v url="$url" -v name="$name" '{ print ($4 == url ? name : $3) "=" $4 }' <<<"$list" | paste -sd,)
  on "$master" "rm -r /var/lib/etcd/member
    sed -i -E -e '/- --initial-cluster-state=/d' \
      -e 's#^( *)- --initial-cluster=.*#\\1- --initial-cluster=$members\\n\\1- --initial-cluster-state=existing#' $aside/etcd.yaml
    mv $aside/etcd.yaml $live/"
  until etcd member list | grep -E "^$id, started, .*, false$"; do
    etcd member promote "$id" || sleep 2
  done
done
until etcd endpoint health --cluster; do sleep 2; done

for master in "${masters[@]}"; do on "$master" "mv $aside/*.yaml $live/; rmdir $aside"; done
for address in "$IP_MASTER1" "$IP_MASTER2" "$IP_MASTER3"; do
  until kubectl --server "https://$address:6443" --request-timeout 5s get --raw /readyz; do sleep 2; done
done
# Let the kubelets report their status again.
sleep 20
kubectl wait nodes --all --for condition=Ready --timeout 3m
