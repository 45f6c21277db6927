#!/usr/bin/env bash
# Prints the global addresses at which others reach this machine, on the network of this IPv4 address: addresses.sh ADDRESS
set -euo pipefail
read -r _ interface _ network _ < <(ip -o -4 address show to "$1") || exit 0 # its cable is unplugged
{
  ip -o address show dev "$interface" scope global
  # Addresses on lo are reachable too, unless arp_ignore is set.
  if ! grep -qvx 0 /proc/sys/net/ipv4/conf/{all,"$interface"}/arp_ignore; then
    ip -o -4 address show dev lo scope global to "$network"
  fi
} | awk -F '[ /]+' '{ print $4 }'
