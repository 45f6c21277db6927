#!/usr/bin/env bash
# Transfers ownership of root-owned build output to the cache owner: hand-over.sh WORK
#
# WORK is skipped: a successful build removes it, and a failed build may leave mounts in it.
set -euo pipefail
node=$(dirname "$1")

# Concurrent builds may delete files during the traversal.
find "$node" -maxdepth 1 -ignore_readdir_race -type f -exec chown --no-dereference --reference="$node" {} + || true
chown --recursive --no-dereference --reference="$node" "$(dirname "$APT_CONFIG")" || true
