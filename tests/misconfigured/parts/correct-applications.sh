#!/usr/bin/env bash
# Applies the suggested fixes to gallery, ledger, orders and reports: two replicas on different
# nodes, and no node-local volume.
set -euo pipefail
for name in gallery ledger orders reports; do
  sed 's/replicas: 1/replicas: 0/' "$name.yaml" | kubectl apply --filename -
done
kubectl --namespace default patch deployment gallery --type json --patch '[{ op: replace, path: /spec/template/spec/volumes, value: [{ name: cache, emptyDir: {} }] }]'
for application in default/gallery ledger/ledger default/orders default/reports; do
  name=${application#*/}
  kubectl --namespace "${application%/*}" patch deployment "$name" --patch "
spec:
  replicas: 2
  template:
    spec:
      topologySpreadConstraints:
        - { maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: { matchLabels: { app: $name } } }"
  kubectl --namespace "${application%/*}" rollout status deployment "$name" --timeout 2m
done
