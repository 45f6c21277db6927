#!/usr/bin/env bash
# Ensures that a CoreDNS pod runs on master1, then adds a stub zone in obsolete CoreDNS 1.3 syntax.
set -euo pipefail
k() { kubectl --namespace kube-system "$@"; }
pods() { k get pods --selector k8s-app=kube-dns --output name "$@"; }
if [ -z "$(pods --field-selector spec.nodeName=master1)" ]; then
  kubectl cordon master2 master3
  k delete "$(pods | sed -n 1p)"
  until [ -n "$(pods --field-selector spec.nodeName=master1)" ]; do sleep 1; done
  kubectl uncordon master2 master3
fi
k wait pods --selector k8s-app=kube-dns --field-selector spec.nodeName=master1 --for condition=Ready --timeout 2m
k rollout status deployment coredns --timeout 2m
k get configmap coredns --output json |
  jq --arg server "${IP_MASTER1%.*}.53" '.data.Corefile += "\ncorp.test:53 {\n    errors\n    cache 30\n    proxy . \($server)\n}\n"' |
  k replace --filename -
