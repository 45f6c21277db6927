#!/usr/bin/env bash
# Prints this machine's reachable global addresses on the network of an IPv4 address.
# Usage: addresses.sh ADDRESS
set -euo pipefail
read -r _ interface _ network _ < <(ip -o -4 address show to "$1") || exit 0 # the machine is isolated
{
  ip -o address show dev "$interface" scope global
  # Addresses on lo are reachable too, unless arp_ignore is set.
  if ! grep -qvx 0 /proc/sys/net/ipv4/conf/{all,"$interface"}/arp_ignore; then
    ip -o -4 address show dev lo scope global to "$network"
  fi
} | awk -F '[ /]+' '{ print $4 }'
