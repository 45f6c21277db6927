#!/usr/bin/env bash
# Prints the global IPv6 addresses of the interface that has this IPv4 address: ipv6.sh ADDRESS
set -euo pipefail
interface=$(ip -o -4 address show to "$1" | awk '{ print $2; exit }')
[ -n "$interface" ] || exit 0 # its cable is unplugged
ip -o -6 address show dev "$interface" scope global | awk -F '[ /]+' '{ print $4 }'
