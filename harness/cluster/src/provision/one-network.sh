#!/usr/bin/env bash
# Leaves a network plugin no choice but the private network, which faults act on: one-network.sh ADDRESS GATEWAY
# Plugins use the interface of the default route, which belongs to the provider.
set -euo pipefail
address=$1 gateway=$2
private=$(ip -o -4 address show to "$address" | awk '{ print $2; exit }')
[ -n "$private" ]

ip -4 route show default | while read -r _ _ host _ interface _; do
  if [ "$interface" != "$private" ]; then
    # Only this host may talk to the machine there. A plugin that uses it anyway connects no pods, and the gate says so.
    iptables --wait --table raw --insert PREROUTING --in-interface "$interface" ! --source "$host" --jump DROP
  fi
done
ip route replace default via "$gateway" dev "$private" metric 0
