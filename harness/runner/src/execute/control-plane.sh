#!/usr/bin/env bash
# Waits until every static pod NAME has been running for three seconds: control-plane.sh NAME...
# A process that crashed while etcd changed may still be waiting for its restart, and its pod stays Ready for a while.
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
