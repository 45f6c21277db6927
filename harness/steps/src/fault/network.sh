#!/usr/bin/env bash
# Drops packets between a machine and the private network, and prints the proof:
#   network.sh partition ADDRESS both|in|out BYSTANDER,...|- PEER...
#   network.sh block ADDRESS both|in|out PORT...
#   network.sh restore ADDRESS partition|block PEER...
# ADDRESS is the machine's own address on the private network. Only the interface with this address is affected, so SSH still works.
# The rules see packets to and from pods too, on new and established connections. Incoming ones are dropped in the table raw, before the
# addresses of Services are translated, and before Calico accepts open connections in mangle. Outgoing ones are dropped in mangle.
# The rules for a peer cover its own address, everything that is routed through it, and all that comes from its network card.
# A PEER can be an IPv6 address too. What iptables cannot recognize is left to nft: see `drop_by_mac`.
# shellcheck disable=SC2154 # common.sh sets `discard`
verb=$1 address=$2
[ "$verb" = restore ] || looking
state=/run/quorate
kind=$([ "$verb" = restore ] && echo "$3" || echo "$verb")
# Each variant of iptables shows only its own rules. This is the one that the machine itself uses.
tool=$(command -v iptables || command -v iptables-legacy)
ipv6_tool=${tool%iptables*}ip6tables${tool##*iptables}
# This file exists if the fault has rules for IPv6.
with_ipv6=$state/$kind-ipv6
interface=$(interface_of "$address")

# Runs a command for IPv4, and again for IPv6 if the fault covers that.
each_version() {
  "$@"
  if [ -e "$with_ipv6" ]; then tool=$ipv6_tool "$@"; fi
}
# ipt in|out ARGUMENT...
ipt() { "$tool" --wait 10 --table "$([ "$1" = in ] && echo raw || echo mangle)" "${@:2}"; }
both_ways() { ipt in "$@" && ipt out "$@"; }
rules() { both_ways -S | grep -e "quorate-$kind-" || true; }
# nft_table VERB [OPTION...]: acts on the table of `add_nft_table`, and fails if there is none.
nft_table() { nft "${@:2}" "$1" table netdev "quorate-$kind" 2> /dev/null; }
all_rules() {
  each_version rules
  nft_table list --stateless --terse || true
}
# lose in|out MATCH...
lose() { ipt "$1" -A "quorate-$kind-$1" "${@:2}" -m comment --comment quorate "${discard[@]}"; }
answering() {
  local peer
  for peer in "$@"; do
    { ! answers_ping "$peer" || echo "$peer"; } &
  done | sort | paste -s -d ' '
}
# Sends packets through a chain. The chain must be complete by then.
hook() {
  local on
  for on in "$interface" $(if [ "$verb" = block ]; then tunnels; fi); do
    case $1 in
    in) ipt in -I PREROUTING -i "$on" -m comment --comment quorate -j "quorate-$kind-in" ;;
    out) ipt out -I POSTROUTING -o "$on" -m comment --comment quorate -j "quorate-$kind-out" ;;
    esac
  done
}
# Network plugins wrap the packets of pods in these, which hides their ports from the private interface.
tunnels() {
  local type
  for type in vxlan geneve ipip wireguard; do
    ip -o link show type "$type" 2> /dev/null | awk -F '[:@] *' '$2 ~ /./ { print $2 }' || true
  done
}
remove() {
  local chain way
  for chain in $(rules | awk '$1 == "-N" { print $2 }'); do
    way=${chain##*-}
    ipt "$way" -S | awk -v chain="$chain" '$1 == "-A" && $2 != chain && $NF == chain { sub(/^-A/, "-D"); print }' |
      while read -r -a rule; do ipt "$way" "${rule[@]}"; done
    ipt "$way" -F "$chain"
    ipt "$way" -X "$chain"
  done
}
lost() {
  { each_version both_ways -L -v -x -n | without_own_pings && { nft_table list || true; }; } |
    awk -v chain="quorate-$kind-" '/^Chain/ { ours = index($2, chain) == 1 } ours && $3 == "NFQUEUE" { sum += $1 }
      $1 == "counter" { sum += $3 } END { print sum + 0 }'
}
# Prints the ways, `in` and `out`, on which packets reach a rule that loses them.
cut_ways() {
  rules | awk '$1 != "-A" { next } $2 ~ /^P/ { hooked[$NF] } /NFQUEUE/ { losing[$2] }
    END { for (chain in hooked) if (chain in losing) { sub(/.*-/, "", chain); print chain } }'
}
bypassing_rules() {
  ipt in -L PREROUTING -v -x -n | accepting_before "quorate-$kind-in"
  ipt out -L POSTROUTING -v -x -n | accepting_before "quorate-$kind-out"
}

# Multicast and broadcast would reach all machines at once. Now only the bystanders get a copy, which is not tracked.
cut_multicast() { # BYSTANDER...
  local to_many=(-m addrtype --dst-type 'MULTICAST,BROADCAST' -m conntrack ! --ctstate UNTRACKED) bystander
  for bystander; do
    ipt out -A "quorate-$kind-out" "${to_many[@]}" -j TEE --gateway "$bystander" 2> /dev/null || remark+='; no machine gets its multicast, because the kernel lacks xt_TEE'
  done
  lose out "${to_many[@]}"
}
macs_of() { # ADDRESS...
  local neighbour
  for neighbour; do ip neighbour show to "$neighbour" dev "$interface"; done | awk '$2 == "lladdr" { print $3 }' | sort --unique
}
# Prints the MAC addresses that lead to other machines than the peers. In some networks, a router answers for all machines.
shared_macs() {
  local gateways
  mapfile -t gateways < <(ip route show default | awk '$2 == "via" { print $3 }')
  macs_of "${gateways[@]}" "${bystanders[@]}"
}
own_macs_of() { comm -23 <(macs_of "$@") <(shared_macs); } # PEER...

# Like the rules of iptables, these spare VLANs on the same card and the search for neighbours, and do not count Quorate's own pings.
loss_rules() { # VERDICT
  echo "ether type vlan return
    meta protocol != { ip, ip6 } return
    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } return
    meta l4proto icmp ip length 61 $1
    meta l4proto ipv6-icmp ip6 length 41 $1
    counter $1"
}
# These rules come before iptables on the way in, and after it on the way out. No rule of another program can skip them.
add_nft_table() { # DEVICES VERDICT_FOR_OUTGOING INCOMING_RULES OUTGOING_RULES [DECLARATIONS]
  nft --file - << END
table netdev quorate-$kind {
  ${5-}
  chain lose_incoming {
    $(loss_rules drop)
  }
  chain lose_outgoing {
    $(loss_rules "$2")
  }
  chain incoming {
    type filter hook ingress devices = { $1 } priority 0
    $3
  }
  chain outgoing {
    type filter hook egress devices = { $1 } priority 0
    $4
  }
}
END
}
# iptables cannot tell which network card gets a packet, nor learn the card of a peer that is off now. So it would miss additional
# addresses, and virtual ones that move to a peer.
drop_by_mac() { # WAYS PEER...
  local ipv4 known shared incoming outgoing=''
  ipv4=$(printf '%s\n' "${@:2}" | sed /:/d | paste -s -d ,)
  known=$(own_macs_of "${@:2}" | paste -s -d ,) shared=$(shared_macs | paste -s -d ,)
  incoming="arp saddr ip { $ipv4 } ${shared:+ether saddr != { $shared \}} add @peers { ether saddr }"
  [[ $1 != *in* ]] || incoming+="; ${known:+ether saddr != { $known \} }ether saddr @peers jump lose_incoming"
  [[ $1 != *out* ]] || outgoing='ether daddr @peers jump lose_outgoing'
  # With drop, the sender could get ENOBUFS. So forward to lo, which discards frames for other MAC addresses.
  add_nft_table "\"$interface\"" 'fwd to "lo"' "$incoming" "$outgoing" \
    "set peers { type ether_addr; flags dynamic; ${known:+elements = { $known \};} }"
}
# A firewall may put a rule that accepts packets before the chains of iptables. Only then does an outgoing packet get here.
drop_by_port() { # WAYS PORT...
  local match devices incoming='' outgoing=''
  match="meta l4proto { tcp, udp } th dport { $(IFS=, && echo "${*:2}") }"
  devices=$({ echo "$interface" && tunnels; } | sort --unique | sed 's/.*/"&"/' | paste -s -d ,)
  [[ $1 != *in* ]] || incoming="$match jump lose_incoming"
  [[ $1 != *out* ]] || outgoing="$match jump lose_outgoing"
  add_nft_table "$devices" drop "$incoming" "$outgoing"
}

cut_peers() { # in|out PEER...
  local way=$1 side=--destination own_pings=for_own_pings of_version='^[^:]*$' peer type networks mac
  [ "$way" = out ] || side=--source
  if [ "$tool" = "$ipv6_tool" ]; then
    own_pings=for_own_ipv6_pings of_version=:
    # Like ARP, these still pass. Otherwise a sender would get "No route to host".
    for type in neighbour-solicitation neighbour-advertisement; do
      ipt "$way" -A "quorate-$kind-$way" -p ipv6-icmp --icmpv6-type "$type" -j RETURN
    done
  fi
  networks=$(for peer in "${@:2}"; do echo "$peer" && routed "$peer"; done | sed -n "/$of_version/p" | paste -s -d ,)
  if [ -n "$networks" ]; then
    "$own_pings" lose "$way" "$side" "$networks"
    lose "$way" "$side" "$networks"
  fi
  if [ "$way" = in ]; then
    # A peer may have more addresses, and a virtual one may move to it.
    for mac in $(own_macs_of "${@:2}"); do lose in -m mac --mac-source "$mac"; done
  elif [ "$tool" != "$ipv6_tool" ]; then
    cut_multicast "${bystanders[@]}"
  fi
}
cut_ports() { # in|out PORT...
  local protocol
  for protocol in tcp udp; do
    lose "$1" -p "$protocol" -m multiport --dports "$(IFS=, && echo "${*:2}")"
  done
}
add_chain() { # in|out PEER...|PORT...
  ipt "$1" -N "quorate-$kind-$1"
  if [ "$verb" = partition ]; then cut_peers "$@"; else cut_ports "$@"; fi
  hook "$1"
}

inject() {
  local direction=$1 ways='in out' way before after bystanders count remark='' has_ipv6=no
  shift
  case $direction in in | out) ways=$direction ;; esac
  if [ -n "$(all_rules)" ]; then refuse "there are still rules of an earlier $verb"; fi
  if [ "$verb" = partition ]; then
    IFS=, read -r -a bystanders <<< "${1#-}"
    shift
    before=$(answering "$@")
  fi
  [ -z "$(ip -o -6 address show scope global && ip -o -6 address show dev "$interface")" ] || has_ipv6=yes
  [ "$has_ipv6" = no ] || tool=$ipv6_tool both_ways -S > /dev/null || refuse "this machine uses IPv6, but $ipv6_tool does not work"
  changing
  mkdir -p "$state"
  if [ "$has_ipv6" = yes ]; then touch "$with_ipv6"; fi
  for way in $ways; do
    each_version add_chain "$way" "$@"
    [[ $(cut_ways) == *$way* ]] || fail "no rule sends packets of $interface through the chain quorate-$kind-$way"
  done
  if [ "$verb" = partition ] && ! drop_by_mac "$ways" "$@" 2> /dev/null; then
    remark+='; additional addresses of the peers may be missed, because nft is missing or has failed (it needs Linux 5.16)'
  elif [ "$verb" = block ] && ! drop_by_port "$ways" "$@" 2> /dev/null; then
    remark+='; a newer rule of a firewall could let them pass, because nft is missing or has failed (it needs Linux 5.16)'
  fi
  all_rules > "$state/$verb"
  count=$(grep -c NFQUEUE "$state/$verb")
  if [ "$verb" = partition ]; then
    after=$(answering "$@")
    [ -z "$after" ] || fail "these addresses still answer pings: $after"
    echo "$count rules on $interface drop packets; pinged $*; answers before: ${before:-none}; answers now: none$remark"
  else
    echo "$count rules on $interface drop packets to TCP and UDP ports $*$remark"
  fi
}

restore() {
  local before after count still_cut bypassing=''
  # If iptables does not work, the rules must not seem to be gone.
  each_version both_ways -S > /dev/null
  before=$(all_rules) count=$(lost) still_cut=$(each_version cut_ways && { nft_table list | grep -e 'daddr @peers' -e dport || true; })
  nft_table list > /dev/null || bypassing=$(each_version bypassing_rules)
  each_version remove
  nft_table delete || true
  after=$(all_rules)
  [ -z "$after" ] || fail "cannot remove these rules: $after"
  rm -f "$with_ipv6"
  if [ ! -e "$state/$kind" ] || [ "$before" != "$(cat "$state/$kind")" ]; then
    rm -f "$state/$kind"
    [ -z "$still_cut" ] || partly_gone "some rules of $kind were changed or removed"
    gone "the rules of $kind were changed or removed"
  fi
  rm "$state/$kind"
  assert_not_bypassed "$bypassing"
  echo "removed the rules of $kind, which dropped $count packets${*:+; pinged $*; answers now: $(answering "$@")}"
}

case $verb in
partition | block) inject "${@:3}" ;;
restore) restore "${@:4}" ;;
esac
