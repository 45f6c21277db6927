#!/usr/bin/env bash
# Redirects 127.0.0.1:6443 to the first master while a joining master has no API server yet.
# Usage: detour.sh begin|end OWN-ADDRESS FIRST-MASTER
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
  # The new API server connects to itself at this address, so remove the redirect once it listens.
  {
    until ss -Hltn 'sport = :6443' | grep -q .; do sleep 0.2; done
    rules --delete
  } < /dev/null > /dev/null 2>&1 &
  ;;
end)
  # Established connections are still redirected. Reset them, so that their clients reconnect.
  conntrack --delete --orig-dst 127.0.0.1 --reply-src "$first" 2> /dev/null || true
  ;;
esac
