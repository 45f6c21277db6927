#!/usr/bin/env bash
# Prints the connections that this machine's egress firewall refused, as one line of JSON. The line
# is empty if the firewall was modified. Then prints `POD_ADDRESS NAME` for each external DNS lookup
# in the last SECONDS.
# Usage: refused.sh SECONDS
[ -e /etc/quorate-firewall.nft ] || exit 1
rules() { nft --terse list table inet quorate-firewall 2> /dev/null; }

before=$(rules) refused=$(nft --json list set inet quorate-firewall refused 2> /dev/null)
# Reload the rules, so that the next run starts with an empty set.
nft --file /etc/quorate-firewall.nft || exit 1
if [ "$before" = "$(rules)" ]; then echo "$refused"; else echo; fi

cat /var/log/pods/kube-system_coredns*/coredns/*.log 2> /dev/null |
  awk -v from="$(date --date "-$1 seconds" +%FT%T)" '$1 >= from && $5 == "outside" { print $6, $7 }' | sort --unique
