#!/usr/bin/env bash
# Manages an idle TCP connection between two machines.
#
# Usage: connection.sh listen | open ADDRESS | state
set -euo pipefail
port=7777
unit=quorate-connection

start() {
  systemctl stop "$unit" 2> /dev/null || true
  systemd-run --quiet --collect --unit "$unit" --property After=network.target socat -u "$1" /dev/null
}

case $1 in
  listen) start "TCP-LISTEN:$port,reuseaddr" ;;
  open)
    start "TCP:$2:$port,retry=50,interval=0.2"
    until [ -n "$(ss --no-header --tcp state established "dport = $port")" ]; do
      systemctl is-active --quiet "$unit"
      sleep 0.1
    done
    ;;
  state) if systemctl is-active --quiet "$unit"; then echo hangs; else echo 'is closed'; fi ;;
esac
