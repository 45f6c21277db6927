#!/usr/bin/env bash
# Starts the DNS pods again while only master1 takes pods, as after kubeadm init.
set -euo pipefail
kubectl cordon master2 master3
kubectl --namespace kube-system rollout restart deployment coredns
kubectl --namespace kube-system rollout status deployment coredns --timeout 3m
kubectl uncordon master2 master3
