#!/usr/bin/env bash
# Prints the age of each recent message of systemd about kubelet or containerd, in seconds and oldest first: interruption.sh SECONDS
journalctl --quiet --output short-unix --since "-$1s" _PID=1 UNIT={kubelet,containerd}.service |
  awk -v now="$(date +%s.%N)" '{ printf "%.3f\n", now - $1 }'
