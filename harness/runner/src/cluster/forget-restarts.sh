#!/usr/bin/env bash
# Restarts kubelet to reset its restart backoff, if any container has restarted recently. Otherwise,
# the container's next restart would take twice as long. Prints whether it did.
set -euo pipefail
shopt -s nullglob
# The backoff resets after ten minutes. Each container attempt has a numbered log file.
age=$(ps --no-headers -o etimes -C kubelet | head -n 1) || exit 0
since=$((EPOCHSECONDS - (age < 600 ? age : 600)))
for log in /var/log/pods/*/*/[1-9]*.log; do
  if [ "$(stat --format %W "$log" || echo 0)" -ge "$since" ]; then
    systemctl restart kubelet
    exec echo restarted
  fi
done
