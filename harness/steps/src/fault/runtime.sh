#!/usr/bin/env bash
# Fails if containerd or another unit should run on this machine, but does not: runtime.sh [UNIT...]
# Other distributions have no such units. A command may have disabled one that the kubelet of kubeadm needs.
should_run() {
  case $(systemctl is-enabled "$1") in
  '' | not-found) false ;;
  disabled | masked*) grep -qs /run/containerd/containerd.sock /var/lib/kubelet/{*config.yaml,kubeadm-flags.env} ;;
  esac
} 2> /dev/null
for unit in containerd "$@"; do
  if ! systemctl --quiet is-active "$unit" && should_run "$unit"; then
    echo "$unit does not run" >&2
    exit 1
  fi
done
if systemctl --quiet is-active containerd && [ -S /run/containerd/containerd.sock ] && command -v ctr > /dev/null && ! timeout 10 ctr version &> /dev/null; then
  echo "containerd does not answer" >&2
  exit 1
fi
