#!/usr/bin/env bash
# Checks the configuration of keepalived, and starts it.
set -euo pipefail
# The check also fails for mere advice, such as `enable_script_security`. Mistakes have a line.
said=$(keepalived -t 2>&1) || true
echo "$said"
if grep -E 'Line [0-9]+\)' <<< "$said" | sed 's|^(Line|(/etc/keepalived/keepalived.conf: Line|' | grep . >&2; then exit 1; fi
systemctl enable --quiet keepalived
systemctl restart keepalived
