#!/usr/bin/env bash
# Disables the CRI plugin, as the package from Docker does. containerd reads this when it starts the next time.
set -euo pipefail
file=/etc/containerd/config.toml
sed -i -e '/^disabled_plugins/d' -e '/^version = /a disabled_plugins = ["io.containerd.grpc.v1.cri"]' "$file"
grep '^disabled_plugins' "$file"
