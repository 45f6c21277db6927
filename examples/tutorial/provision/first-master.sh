#!/usr/bin/env bash
# Creates the cluster on master1.
set -euo pipefail

options=() etcd=''
# Preflight checks fail in a container, which shares the host's kernel.
if [ -e /.dockerenv ]; then options+=(--ignore-preflight-errors=all); fi

# A machine with preloaded images may lack the CoreDNS and etcd versions that kubeadm expects.
tag=$(ctr --namespace k8s.io images ls --quiet | sed -n 's#.*/etcd:##p' | head -n 1)
if [ -n "$tag" ]; then
  options+=(--skip-phases=addon/coredns)
  etcd="etcd: { local: { imageTag: $tag } }"
fi

mkdir -p /etc/kubernetes
api=$(kubeadm config print init-defaults | head -n 1)
cat > /etc/kubernetes/kubeadm.yaml << CONFIG
$api
kind: InitConfiguration
bootstrapTokens: [{ token: $TOKEN }]
certificateKey: $CERTIFICATE_KEY
localAPIEndpoint: { advertiseAddress: $ADDRESS }
---
$api
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short)
controlPlaneEndpoint: $NETWORK.200:6443
networking: { podSubnet: 10.244.0.0/16 }
$etcd
CONFIG

if [ ! -e /etc/kubernetes/admin.conf ]; then
  kubeadm init --config /etc/kubernetes/kubeadm.yaml --upload-certs "${options[@]}"
fi
install -D -m 600 /etc/kubernetes/admin.conf ~/.kube/config

if [ -e /.dockerenv ]; then
  # kube-proxy must not set the size of the host's connection tracking table.
  kubectl --namespace kube-system get configmap kube-proxy -o yaml |
    sed 's/maxPerCore: null/maxPerCore: 0/' | kubectl replace -f -
  kubectl --namespace kube-system rollout restart daemonset kube-proxy
fi

# The cluster has no workers, so allow pods on the masters.
kubectl patch node "$HOSTNAME" --type merge --patch '{"spec": {"taints": null}}'

kubectl apply -f - << MANIFEST
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: sh-cgi
spec:
  selector:
    matchLabels:
      name: sh-cgi
  template:
    metadata:
      labels:
        name: sh-cgi
    spec:
      containers:
      - name: sh-cgi
        image: hectorvido/sh-cgi
        imagePullPolicy: IfNotPresent
MANIFEST
