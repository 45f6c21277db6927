#!/usr/bin/env bash
# Sends a master's connections to 127.0.0.1:6443 to the first master, while it joins and has no API server of its own:
# detour.sh begin|end OWN-ADDRESS FIRST-MASTER
set -euo pipefail
own=$2 first=$3
rules() {
  iptables --wait --table nat "$1" OUTPUT -d 127.0.0.1 -p tcp --dport 6443 -j DNAT --to-destination "$first"
  iptables --wait --table nat "$1" POSTROUTING -s 127.0.0.1 -d "$first" -j SNAT --to-source "$own"
}
case $1 in
begin)
  sysctl -qw net.ipv4.conf.all.route_localnet=1
  rules --insert
  # The new API server connects to itself at this address, so it needs it as soon as it listens.
  {
    until ss -Hltn 'sport = :6443' | grep -q .; do sleep 0.2; done
    rules --delete
  } < /dev/null > /dev/null 2>&1 &
  ;;
end)
  # Open connections still take the detour. Their clients connect again after a reset.
  conntrack --delete --orig-dst 127.0.0.1 --reply-src "$first" 2> /dev/null || true
  ;;
esac
