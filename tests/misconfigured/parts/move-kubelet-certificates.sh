#!/usr/bin/env bash
# Moves this machine's kubelet certificates to /run.
set -euo pipefail
systemctl stop kubelet
mkdir -p /run/kubernetes
grep -F /var/lib/kubelet/pki/ /etc/kubernetes/kubelet.conf
cp --archive /var/lib/kubelet/pki/. /run/kubernetes/
ln -sf "$(basename "$(readlink /var/lib/kubelet/pki/kubelet-client-current.pem)")" /run/kubernetes/kubelet-client-current.pem
rm -r /var/lib/kubelet/pki
sed -i 's#/var/lib/kubelet/pki#/run/kubernetes#' /etc/kubernetes/kubelet.conf
sed -i '/^KUBELET_EXTRA_ARGS=/s#$# --cert-dir=/run/kubernetes#' /etc/default/kubelet
systemctl start kubelet
