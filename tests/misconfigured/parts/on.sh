#!/usr/bin/env bash
# Runs a script as root on each given machine. Usage: on.sh SCRIPT MACHINE...
set -euo pipefail
mapfile -t addresses < <(env | grep '^IP_')
for machine in "${@:2}"; do
  ssh -F "$SSH_CONFIG" "$machine" sudo env "${addresses[@]}" bash -s <"$1"
done
