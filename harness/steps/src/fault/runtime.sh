#!/usr/bin/env bash
# Fails if containerd should run on this machine, but does not answer. Other distributions have no unit for it.
systemctl --quiet is-enabled containerd 2> /dev/null || exit 0
if ! systemctl --quiet is-active containerd; then
  echo "containerd does not run" >&2
  exit 1
fi
if [ -S /run/containerd/containerd.sock ] && command -v ctr > /dev/null && ! timeout 10 ctr version &> /dev/null; then
  echo "containerd does not answer" >&2
  exit 1
fi
