#!/usr/bin/env bash
# Restarts CoreDNS while only master1 is schedulable, as is the case right after `kubeadm init`.
set -euo pipefail
kubectl cordon master2 master3
kubectl --namespace kube-system rollout restart deployment coredns
kubectl --namespace kube-system rollout status deployment coredns --timeout 3m
kubectl uncordon master2 master3
