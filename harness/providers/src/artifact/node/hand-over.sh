#!/usr/bin/env bash
# Gives the files that a build has written as root to the owner of the cache: hand-over.sh WORK
#
# WORK itself keeps its owner. A successful build has removed it, and after a failure it may still contain mounts.
set -euo pipefail
node=$(dirname "$1")

# Concurrent builds may remove their files meanwhile.
find "$node" -maxdepth 1 -ignore_readdir_race -type f -exec chown --no-dereference --reference="$node" {} + || true
chown --recursive --no-dereference --reference="$node" "$(dirname "$APT_CONFIG")" || true
