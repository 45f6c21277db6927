#!/usr/bin/env bash
# Prints the global addresses of the interface that has this IPv4 address: addresses.sh ADDRESS
set -euo pipefail
interface=$(ip -o -4 address show to "$1" | awk '{ print $2; exit }')
[ -n "$interface" ] || exit 0 # its cable is unplugged
ip -o address show dev "$interface" scope global | awk -F '[ /]+' '{ print $4 }'
