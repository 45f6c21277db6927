#!/usr/bin/env bash
# Prints the last SECONDS of the machine's journal as plain text, so that browsers can show it: journal.sh SECONDS
set -euo pipefail
journalctl --no-pager --output short-iso-precise --since "-$1s"
