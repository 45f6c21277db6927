#!/usr/bin/env bash
# Prints the logs of the machine's pods from the last SECONDS and the manifests of its static pods as a compressed tar file, or nothing
# if there are none: pod-logs.sh SECONDS
set -euo pipefail
cd /
files=$(
  find -L var/log/pods -type f -newermt "-$1 seconds" 2> /dev/null || true
  find etc/kubernetes/manifests etc/cni/net.d -type f 2> /dev/null || true
)
if [ -z "$files" ]; then exit 0; fi
# tar exits with 1 if a log grew while it was being read.
tar --create --dereference --ignore-failed-read --files-from - <<< "$files" 2> /dev/null | gzip -1 || [ "${PIPESTATUS[0]}" -le 1 ]
