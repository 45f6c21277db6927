#!/usr/bin/env bash
# Restarts kubelet if it remembers that a container has ended. It would wait twice as long before it starts that container again.
set -euo pipefail
shopt -s nullglob
# It forgets after ten minutes. Each start of a container has a log file with its number.
age=$(ps --no-headers -o etimes -C kubelet | head -n 1) || exit 0
since=$((EPOCHSECONDS - (age < 600 ? age : 600)))
for log in /var/log/pods/*/*/[1-9]*.log; do
  if [ "$(stat --format %W "$log" || echo 0)" -ge "$since" ]; then
    systemctl restart kubelet
    # A new kubelet first reports its pods as not ready, which takes up to one period. The health check must come after that.
    exec sleep 10
  fi
done
