#!/usr/bin/env bash
# Fails if containerd should run on this machine, but does not. Other distributions have no unit for it.
if systemctl --quiet is-enabled containerd 2> /dev/null && ! systemctl --quiet is-active containerd; then
  echo "containerd does not run" >&2
  exit 1
fi
