#!/usr/bin/env bash
# Prints the state of each file five times a second, until the output is closed. Each line ends with
# a semicolon, the file's change time and the current time, in seconds since the epoch.
# Usage: restarts.sh FILE...
set -e
export LC_ALL=C
while sleep 0.2; do
  found=$(stat --format '%n %i %y;%.3Z NOW' "$@" 2> /dev/null) || true
  for file in "$@"; do
    [[ $found == *"$file "* ]] || found+=$'\n'"$file missing;"
  done
  echo "${found//NOW/$EPOCHREALTIME}"
done
