#!/usr/bin/env bash
# Waits until each named static pod has been running for three seconds. Pod readiness is not enough:
# a process that crashed during an etcd change stays Ready while it awaits its restart.
# Usage: control-plane.sh NAME...
set -euo pipefail
end=$((SECONDS + 100))
while [ "$SECONDS" -lt "$end" ]; do
  missing=''
  for name in "$@"; do
    age=$(ps -o etimes= -p "$(static_pod_pid "$name")" 2>/dev/null || true)
    if [ "${age:-0}" -lt 3 ]; then missing="$missing $name"; fi
  done
  if [ -z "$missing" ]; then exit 0; fi
  sleep 1
done
echo "not running after 100 s:$missing" >&2
exit 1
