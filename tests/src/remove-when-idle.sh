#!/usr/bin/env bash
# Removes a shared cluster after a test ends, unless another test claims it within 5 s.
#
# Usage: remove-when-idle.sh QUORATE DIRECTORY LOCK BORROWER
set -euo pipefail
quorate=$1 directory=$2 lock=$3 borrower=$4

# Wait for the test to exit. Its lock is released even if it is killed.
flock "$lock" true
sleep 5
exec 9< "$lock"
flock 9
[[ -d $directory && $(< "$directory/borrower") == "$borrower" ]] || exit 0

export QUORATE_STATE=$directory/state
# `runs --machines` prints a line that starts with the ID of each run that still has machines.
if ! left=$("$quorate" down 2>&1 9<&- && "$quorate" runs --machines 2>&1 9<&-) ||
  grep --quiet --extended-regexp '^[0-9]{8}-[0-9a-z-]+  ' <<< "$left"; then
  printf 'the shared cluster in %s was not removed:\n%s\n' "$directory" "$left" >&2
  exec "$quorate" clean --all 9<&-
fi
# Keep the artifacts of failed tests.
[[ -e $directory/unfinished || -e $directory/failed ]] || rm -rf "$directory"
