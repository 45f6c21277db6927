#!/usr/bin/env bash
# Disables the CRI plugin, as Docker's containerd package does. This takes effect when containerd
# next restarts.
set -euo pipefail
file=/etc/containerd/config.toml
sed -i -e '/^disabled_plugins/d' -e '/^version = /a disabled_plugins = ["io.containerd.grpc.v1.cri"]' "$file"
grep '^disabled_plugins' "$file"
