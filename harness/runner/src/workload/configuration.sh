#!/usr/bin/env bash
# Prints checksums of the configuration files that affect a machine's failover behavior.
for file in /etc/haproxy/*.cfg /etc/nginx/nginx.conf /etc/keepalived/* /etc/kubernetes/manifests/* \
  /var/lib/kubelet/config.yaml /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet /etc/containerd/config.toml; do
  if [[ -f $file ]]; then sha256sum "$file"; fi
done
