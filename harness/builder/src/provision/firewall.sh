#!/usr/bin/env bash
# Enables the egress firewall, immediately and at every boot.
# Usage: firewall.sh RULES UNIT
set -euo pipefail

die() {
  echo "cannot set up the egress firewall: $1" >&2
  exit 1
}

# The other fields of a route depend on the DHCP client. For example, dhcpcd marks the subnet's route `proto dhcp`.
read -r gateway interface < <(ip -4 route show default | sed -nE 's/.* via ([^ ]+) dev ([^ ]+).*/\1 \2/p') ||
  die 'the machine has no default route'
read -r login_network _ < <(ip -4 route show dev "$interface" scope link to match "$gateway" | grep -E '^[0-9.]+/') ||
  die "$interface has no route to the subnet of its gateway $gateway"

printf 'define gateway = %s\ndefine login_network = %s\n%s' "$gateway" "$login_network" "$1" > /etc/quorate-firewall.nft
printf '%s' "$2" > /etc/systemd/system/quorate-firewall.service
systemctl enable --quiet --no-reload quorate-firewall
nft --file /etc/quorate-firewall.nft
