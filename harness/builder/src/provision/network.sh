#!/usr/bin/env bash
# Starts a new unit that sets routes, now and after each boot: network.sh UNIT
set -euo pipefail
systemctl enable --quiet --no-reload "$1"
systemctl restart "$1"
