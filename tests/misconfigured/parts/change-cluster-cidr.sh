#!/usr/bin/env bash
# Gives the standby controller managers (master2 and master3) a different pod CIDR from the leader.
set -euo pipefail
on() { ssh -F "$SSH_CONFIG" "$1" sudo bash -euo pipefail -s; }
for master in master2 master3; do
  on "$master" <<'END'
cd /etc/kubernetes
grep -F -- --allocate-node-cidrs=true manifests/kube-controller-manager.yaml
mv manifests/kube-controller-manager.yaml .
sed -i 's#--cluster-cidr=.*#--cluster-cidr=10.247.0.0/16#' kube-controller-manager.yaml
grep -F -- --cluster-cidr=10.247 kube-controller-manager.yaml
while ss -Hltn 'sport = :10257' | grep -q .; do sleep 1; done
END
done
holder() { kubectl --namespace kube-system get lease kube-controller-manager --output 'jsonpath={.spec.holderIdentity}'; }
until [[ $(holder) == master1* ]]; do sleep 2; done
for master in master2 master3; do
  on "$master" <<'END'
mv /etc/kubernetes/kube-controller-manager.yaml /etc/kubernetes/manifests/
until ss -Hltn 'sport = :10257' | grep -q .; do sleep 1; done
END
done
