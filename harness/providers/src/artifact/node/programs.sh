#!/usr/bin/env bash
# Installs the programs that machines do not get from Debian: programs.sh ROOT KUBERNETES CONTAINERD ETCD CRICTL TOOLS NAME...
#
# ROOT stands for the root directory of a machine. The other arguments are those of image.sh.
set -euo pipefail
root=$1 kubernetes=$2 containerd=$3 etcd=$4 crictl=$5 tools=$6
shift 6

programs=("$kubernetes"/{kubeadm,kubelet,kubectl})
if [ -n "$containerd" ]; then programs+=("$containerd"/{containerd,containerd-shim-runc-v2,ctr}); fi
# A snapshot must be restored with the tools of the same etcd.
if [ -n "$etcd" ]; then programs+=("$etcd"/etcd[cu]tl); fi
install -D -m 755 -t "$root/usr/bin" "${programs[@]}"
install -D -m 755 -t "$root/usr/local/bin" "${crictl:-$tools}/crictl"

pause=$(printf '%s\n' "$@" | grep '/pause:')
mkdir -p "$root/etc/containerd"
sed "s#@PAUSE@#$pause#" "$tools/containerd.toml" > "$root/etc/containerd/config.toml"
