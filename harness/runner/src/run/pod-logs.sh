#!/usr/bin/env bash
# Prints the files that match a PATTERN and have changed in the last SECONDS as a tar file, or nothing if there are none:
# pod-logs.sh SECONDS SECONDS_OF_RUN PATTERN...
# The log of an application must have changed during this run. A pod of an earlier run may have printed secrets that only that run knew.
set -euo pipefail
cd "${FAKE_ROOT:-/}" # only tests set it
# shellcheck disable=SC2068 # the patterns must expand
files=$(find -L ${@:3} -maxdepth 0 -type f -newermt "-$1 seconds" \
  \( -path 'etc/*' -o -path 'var/log/pods/kube-system_*' -o -newermt "-$2 seconds" \) 2> /dev/null || true)
if [ -z "$files" ]; then exit 0; fi
# tar exits with 1 if a log grew while it was being read.
tar --create --dereference --ignore-failed-read --files-from - <<< "$files" 2> /dev/null || [ $? -eq 1 ]
