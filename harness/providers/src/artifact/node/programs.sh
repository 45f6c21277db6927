#!/usr/bin/env bash
# Installs the binaries that do not come from Debian packages: programs.sh ROOT KUBERNETES CONTAINERD ETCD CRICTL TOOLS NAME...
#
# ROOT is the machine's root directory. See image.sh for the other arguments.
set -euo pipefail
root=$1 kubernetes=$2 containerd=$3 etcd=$4 crictl=$5 tools=$6
shift 6

programs=("$kubernetes"/{kubeadm,kubelet,kubectl})
if [ -n "$containerd" ]; then programs+=("$containerd"/{containerd,containerd-shim-runc-v2,ctr}); fi
# Restoring a snapshot requires tools from the matching etcd version.
if [ -n "$etcd" ]; then programs+=("$etcd"/etcd[cu]tl); fi
install -D -m 755 -t "$root/usr/bin" "${programs[@]}"
install -D -m 755 -t "$root/usr/local/bin" "${crictl:-$tools}/crictl"

pause=$(printf '%s\n' "$@" | grep '/pause:')
mkdir -p "$root/etc/containerd"
sed "s#@PAUSE@#$pause#" "$tools/containerd.toml" > "$root/etc/containerd/config.toml"
