#!/usr/bin/env bash
# Prints `lost` if the rules of this machine's egress firewall differ from their file, and loads them again.
# Usage: firewall.sh [FILE]
set -euo pipefail
file=${1-/etc/quorate-firewall.nft}
list='--terse list table inet quorate-firewall'

# Only nft knows how it prints the rules, so load them in an empty namespace.
expected=$(unshare --net sh -c "nft --file \"\$0\" && nft $list" "$file")
# shellcheck disable=SC2086 # a list of arguments
if [ "$(nft $list 2> /dev/null)" != "$expected" ]; then
  echo lost
  nft --file "$file" || true
fi
