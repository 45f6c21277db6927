#!/usr/bin/env bash
# Fails if containerd or another unit should run on this machine, but does not work: runtime.sh [UNIT...]
# Other distributions have no such units. A command may have disabled one that the kubelet of kubeadm needs.
fail() {
  echo "$1" >&2
  exit 1
}
uses_containerd() { grep -qs /run/containerd/containerd.sock /var/lib/kubelet/{*config.yaml,kubeadm-flags.env}; }
should_run() {
  case $(systemctl is-enabled "$1") in
  '' | not-found) false ;;
  disabled | masked*) uses_containerd ;;
  esac
} 2> /dev/null

for unit in containerd "$@"; do
  if ! systemctl --quiet is-active "$unit" && should_run "$unit"; then fail "$unit does not run"; fi
done
if systemctl --quiet is-active containerd && [ -S /run/containerd/containerd.sock ] && command -v ctr > /dev/null; then
  cri=$(timeout 10 ctr plugins list type==io.containerd.grpc.v1,id==cri 2> /dev/null) || fail "containerd does not answer"
  if uses_containerd && [[ $cri != *' ok'* ]]; then fail "containerd runs without its CRI plugin, which kubelet needs"; fi
fi
