#!/usr/bin/env bash
# Creates the cluster on master1.
set -euo pipefail

options=() etcd='' dns=''
# Preflight checks fail in a container, which shares the host's kernel.
if [ -e /.dockerenv ]; then options+=(--ignore-preflight-errors=all); fi

# A machine with preloaded images may lack the CoreDNS and etcd versions that kubeadm expects.
tag_of() { ctr --namespace k8s.io images ls --quiet | sed -n "s#.*/$1:##p" | head -n 1; }
etcd_tag=$(tag_of etcd) dns_tag=$(tag_of coredns)
if [ -n "$etcd_tag" ]; then
  options+=(--skip-phases=addon/coredns)
  etcd="etcd: { local: { imageTag: $etcd_tag } }"
fi
if [ -n "$dns_tag" ]; then dns="dns: { imageTag: $dns_tag }"; fi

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
$dns
CONFIG

if [ ! -e /etc/kubernetes/admin.conf ]; then
  kubeadm init --config /etc/kubernetes/kubeadm.yaml --upload-certs "${options[@]}"
fi
install -D -m 600 /etc/kubernetes/admin.conf ~/.kube/config

# An older CoreDNS rejects kubeadm's configuration. This one resolves only the cluster's own names.
if [ -n "$dns_tag" ] && ! kubectl --namespace kube-system get deployment coredns &> /dev/null; then
  kubectl --namespace kube-system create configmap coredns --from-file Corefile=/dev/stdin << COREFILE
. {
    errors
    health
    ready
    kubernetes cluster.local in-addr.arpa ip6.arpa
}
COREFILE
  kubeadm init phase addon coredns --config /etc/kubernetes/kubeadm.yaml
fi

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
