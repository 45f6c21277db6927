#!/usr/bin/env bash
# Installs kube-vip as a static pod, using the manifest that kube-vip generates.
# Usage: kube-vip.sh VIRTUAL-IP OWN-ADDRESS
set -euo pipefail
address=$1 own=$2
program=/usr/local/bin/kube-vip
interface=$(ip -o -4 address show to "$own" | awk '{ print $2; exit }')
kubeconfig=/etc/kubernetes/admin.conf
if [ -e "$kubeconfig" ]; then has_joined=true; else has_joined=false; fi
# admin.conf has no permissions until `kubeadm init` grants them through the virtual IP:
# https://github.com/kube-vip/kube-vip/issues/684
if ! $has_joined && [[ $(kubeadm init --help) == *super-admin* ]]; then kubeconfig=/etc/kubernetes/super-admin.conf; fi

# Avoid pulling an image by mounting the binary into the preloaded pause image.
image=$(grep -o '[^"]*/pause:[^"]*' /etc/containerd/config.toml)
patch=$(jq --null-input --arg image "$image" --arg program "$program" '{ spec: {
  containers: [{ name: "kube-vip", $image, imagePullPolicy: "Never", command: [$program], volumeMounts: [{ name: "program", mountPath: $program }] }],
  volumes: [{ name: "program", hostPath: { path: $program } }] } }')
manifest=$("$program" manifest pod --interface "$interface" --address "$address" --controlplane --arp --leaderElection --k8sConfigPath "$kubeconfig")
mkdir -p /etc/kubernetes/manifests
kubectl patch --local --filename - --patch "$patch" --output yaml <<< "$manifest" > /etc/kubernetes/manifests/kube-vip.yaml
if $has_joined; then
  until [ -n "$(static_pod_pid kube-vip)" ]; do sleep 0.5; done
fi
