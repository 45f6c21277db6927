#!/usr/bin/env bash
# Runs a script as root on machines: on.sh SCRIPT MACHINE...
set -euo pipefail
for machine in "${@:2}"; do
  ssh -F "$SSH_CONFIG" "$machine" sudo env "IP_MASTER1=$IP_MASTER1" bash -s <"$1"
done
