#!/usr/bin/env bash
# Prints an increasing counter ten times per second until stdout is closed. Waits with `read` on an
# empty pipe, because `sleep` would fork a process for each tick.
exec {never}<> <(:)
for ((tick = 1; ; tick++)); do
  echo "$tick"
  read -r -t 0.1 -u "$never" || true
done
