#!/usr/bin/env bash
# Enables and starts a newly installed unit that configures routes.
# Usage: network.sh UNIT
set -euo pipefail
systemctl enable --quiet --no-reload "$1"
systemctl restart "$1"
