#!/usr/bin/env bash
# Prints a tar archive of the files that match a PATTERN and changed in the last SECONDS. Prints
# nothing if there are none.
# Usage: pod-logs.sh SECONDS PATTERN...
set -euo pipefail
cd /
# shellcheck disable=SC2068 # the patterns must expand
files=$(find -L ${@:2} -maxdepth 0 -type f -newermt "-$1 seconds" 2> /dev/null || true)
if [ -z "$files" ]; then exit 0; fi
# tar exits with 1 if a log grew while it was being read.
tar --create --dereference --ignore-failed-read --files-from - <<< "$files" 2> /dev/null || [ $? -eq 1 ]
