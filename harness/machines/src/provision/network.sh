#!/usr/bin/env bash
# Starts a unit that sets routes, now and after each boot: network.sh UNIT
set -euo pipefail
systemctl daemon-reload
systemctl enable --quiet "$1"
systemctl restart "$1"
