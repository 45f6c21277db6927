#!/usr/bin/env bash
# Fails if containerd should be running on this machine but does not work. Some distributions have
# no containerd unit. A disabled unit still counts if kubelet is configured to use containerd.
fail() {
  echo "$1" >&2
  exit 1
}
uses_containerd() { grep -qs /run/containerd/containerd.sock /var/lib/kubelet/{*config.yaml,kubeadm-flags.env}; }
should_run() {
  case $(systemctl is-enabled containerd) in
  '' | not-found) false ;;
  disabled | masked*) uses_containerd ;;
  esac
} 2> /dev/null

if ! systemctl --quiet is-active containerd && should_run; then fail "containerd is not running"; fi
if systemctl --quiet is-active containerd && [ -S /run/containerd/containerd.sock ] && command -v ctr > /dev/null; then
  cri=$(timeout 10 ctr plugins list type==io.containerd.grpc.v1,id==cri 2> /dev/null) || fail "containerd is not responding"
  if uses_containerd && [[ $cri != *' ok'* ]]; then fail "containerd is running without its CRI plugin, which kubelet needs"; fi
fi
