#!/usr/bin/env bash
# Points every kube-proxy at master1.
set -euo pipefail
k() { kubectl --namespace kube-system "$@"; }
k get configmap kube-proxy --output json | sed -E "s#server: https://[A-Za-z0-9.:-]+#server: https://$IP_MASTER1:6443#" | k replace --filename -
k get configmap kube-proxy --output json | grep -F "server: https://$IP_MASTER1:6443"
k rollout restart daemonset kube-proxy
k rollout status daemonset kube-proxy --timeout 3m
