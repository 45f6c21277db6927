#!/usr/bin/env bash
# Prints when each of these files was last replaced or changed, ten times a second: restarts.sh FILE...
# Ends when nobody reads the output any more.
set -e
while sleep 0.1; do
  found=$(stat --format '%n %i %y' "$@" 2> /dev/null) || true
  for file in "$@"; do
    [[ $found == *"$file "* ]] || found+=$'\n'"$file missing"
  done
  echo "$found"
done
