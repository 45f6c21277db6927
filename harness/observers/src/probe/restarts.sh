#!/usr/bin/env bash
# Prints the state of these files five times a second: restarts.sh FILE...
# After a semicolon follow the time of the last change and the current time, in seconds. Ends when nobody reads the output any more.
set -e
export LC_ALL=C
while sleep 0.2; do
  found=$(stat --format '%n %i %y;%.3Z NOW' "$@" 2> /dev/null) || true
  for file in "$@"; do
    [[ $found == *"$file "* ]] || found+=$'\n'"$file missing;"
  done
  echo "${found//NOW/$EPOCHREALTIME}"
done
