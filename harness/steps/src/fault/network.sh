#!/usr/bin/env bash
# Drops packets between this machine and the private network. Usage:
#   network.sh partition ADDRESS both|in|out BYSTANDER,...|- PEER...
#   network.sh block ADDRESS both|in|out PORT...
#   network.sh restore ADDRESS partition|block PEER...
# ADDRESS is this machine's private address. The management interface that ssh uses is unaffected.
# The rules also apply to pod traffic and to established connections. PEER is an IPv4 or IPv6
# address on the other side of the partition. BYSTANDER is a machine that stays reachable.
verb=$1 address=$2
[ "$verb" = restore ] || looking
kind=$([ "$verb" = restore ] && echo "$3" || echo "$verb")
table=quorate-$kind
# A copy of the injected rules, with which the revert detects outside changes.
injected=/run/quorate/$kind

# Prints the families that contain this fault's table. Fails if nft fails, so that an error is not
# mistaken for missing rules.
families() { nft list tables | awk -v table="$table" '$3 == table { print $2 }'; }
rules() { # [OPTION...]
  families | while read -r family; do nft "$@" list table "$family" "$table" || exit; done
}
rules_without_state() { rules --stateless --terse; }

# Verification pings have an unusual size, so that `lose_chain` can exclude them from its counter.
answers_ping() { ping -n -q -c 1 -W 1 -s 33 "$1" > /dev/null 2>&1; } # ADDRESS

# Prints the networks that are routed through an address: routed ADDRESS
routed() {
  ip "-$([[ $1 == *:* ]] && echo 6 || echo 4)" route show | awk -v peer="$1" '$1 != "default" && $2 == "via" && $3 == peer { print $1 }'
}

answering() { # PEER...
  local peer
  for peer; do
    { ! answers_ping "$peer" || echo "$peer"; } &
  done | sort | paste -s -d ' '
}

# Prints the overlay devices of network plugins. Encapsulation hides the ports of pod traffic from
# the private interface.
tunnels() {
  local type
  for type in vxlan geneve ipip wireguard; do
    ip -o link show type "$type" 2> /dev/null | awk -F '[:@] *' '$2 ~ /./ { print $2 }' || true
  done
}

macs_of() { # ADDRESS...
  local neighbour
  for neighbour; do ip neighbour show to "$neighbour" dev "$interface"; done | awk '$2 == "lladdr" { print $3 }' | sort --unique
}
# Prints the MAC addresses that also lead to machines other than the peers. On some networks, a
# router answers ARP requests for all machines.
shared_macs() {
  local gateways
  mapfile -t gateways < <(ip route show default | awk '$2 == "via" { print $3 }')
  macs_of "${gateways[@]}" "${bystanders[@]}"
}

# Prints rules that match the peers by IP address, routed networks and MAC address. The MAC address
# covers secondary addresses, and virtual IPs that move to a peer.
peer_rules() { # saddr|daddr CHAIN PEER...
  local peer network
  for peer in "${@:3}"; do
    for network in "$peer" $(routed "$peer"); do
      echo "$([[ $network == *:* ]] && echo ip6 || echo ip) $1 $network jump $2"
    done
  done
  echo "meta protocol { ip, ip6 } ether $1 @peers jump $2"
}

partition_tables() { # both|in|out PEER...
  local peers=("${@:2}") ipv4 known shared incoming outgoing=''
  ipv4=$(printf '%s\n' "${peers[@]}" | sed /:/d | commas)
  known=$(comm -23 <(macs_of "${peers[@]}") <(shared_macs) | commas)
  shared=$(shared_macs | commas)
  # Learn MAC addresses from ARP, for peers that are powered off now and start later.
  incoming="arp saddr ip { $ipv4 } ${shared:+ether saddr != { $shared \}} add @peers { ether saddr }"
  [ "$1" = out ] || incoming+=$'\n'$(peer_rules saddr lose_incoming "${peers[@]}")
  if [ "$1" != in ]; then
    outgoing="$(peer_rules daddr lose_outgoing "${peers[@]}")
      meta protocol ip ether daddr & 01:00:00:00:00:00 == 01:00:00:00:00:00 jump lose_outgoing"
    [ "${#bystanders[@]}" = 0 ] || multicast_table
  fi
  device_table "$table" "$interface" "$incoming" "$outgoing" \
    "set peers { type ether_addr; flags dynamic; ${known:+elements = { $known \};} }"
}

# Multicast and broadcast frames, such as VRRP, are dropped because they would reach the peers. This
# table sends each bystander a unicast copy instead.
multicast_table() {
  echo "table ip $table {
    chain copy_multicast {
      type filter hook postrouting priority filter
      $(printf "oifname \"$interface\" fib daddr type { multicast, broadcast } dup to %s\n" "${bystanders[@]}")
    }
  }"
}

# Loads the rules of the fault, and keeps a copy for the revert: add_rules RULES
add_rules() {
  load_rules "$1"
  changing
  mkdir -p "${injected%/*}"
  rules_without_state > "$injected"
}

partition() { # both|in|out BYSTANDER,...|- PEER...
  local peers=("${@:3}") bystanders before after
  IFS=, read -r -a bystanders <<< "${2#-}"
  # The pings also fill the neighbor table, which has the MAC addresses.
  before=$(answering "${peers[@]}")
  add_rules "$(partition_tables "$1" "${peers[@]}")"
  after=$(answering "${peers[@]}")
  [ -z "$after" ] || fail "these addresses still answer pings: $after"
  echo "the nftables table $table drops packets on $interface; pinged ${peers[*]}; answers before: ${before:-none}; answers now: none"
}

block() { # both|in|out PORT...
  add_rules "$(port_table "$table" "$(echo "$interface" && tunnels)" "$1" "$(printf '%s\n' "${@:2}" | commas)")"
  echo "the nftables table $table drops packets on $interface to TCP and UDP ports ${*:2}"
}

restore() { # PEER...
  local found expected count
  found=$(rules_without_state)
  count=$(rules | count_packets)
  families | while read -r family; do nft delete table "$family" "$table"; done
  expected=$(cat "$injected" 2> /dev/null) || true
  rm -f "$injected"
  [[ $found == *'jump lose_'* ]] || gone "the rules of $kind were changed or removed"
  [ "$found" = "$expected" ] || partly_gone "some rules of $kind were changed or removed"
  result dropped-packets "$count"
  echo "removed the rules of $kind, which dropped $count packets${*:+; pinged $*; answers now: $(answering "$@")}"
}

if [ "$verb" = restore ]; then
  restore "${@:4}"
  exit
fi
interface=$(interface_of "$address")
earlier=$(families) || refuse "\`$verb\` needs nft: install the package nftables"
[ -z "$earlier" ] || refuse "there are still rules of an earlier $verb"
"$verb" "${@:3}"
