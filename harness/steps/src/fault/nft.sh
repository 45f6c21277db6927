#!/usr/bin/env bash
# nftables helpers for faults that drop packets. Prepended to network.sh and in-pods.sh.

# Joins input lines with commas, for an nftables set.
commas() { paste -s -d ,; }

# Prints a chain that counts packets and discards them: lose_chain NAME STATEMENT
lose_chain() {
  echo "chain $1 {
    meta l4proto icmp ip length 61 $2
    meta l4proto ipv6-icmp ip6 length 41 $2
    counter $2
  }"
}

# device_table NAME DEVICES INCOMING_RULES OUTGOING_RULES [DECLARATIONS]
# Prints a table that filters packets on network devices. DEVICES has one name per line. The rules
# select packets with `jump lose_incoming` and `jump lose_outgoing`.
#
# These hooks run before any firewall on ingress and after it on egress, so no other rule can bypass
# them. The sender must not notice the loss, but `drop` on egress would return ENOBUFS. Outgoing
# frames are therefore forwarded to lo, which discards frames for other MAC addresses. ARP and
# neighbor discovery are allowed, because the sender would otherwise get "No route to host".
device_table() {
  local devices spared='ether type vlan return
    icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } return'
  devices=$(sort --unique <<< "$2" | sed 's/.*/"&"/' | commas)
  echo "table netdev $1 {
    ${5-}
    $(lose_chain lose_incoming drop)
    $(lose_chain lose_outgoing 'fwd to "lo"')
    chain incoming {
      type filter hook ingress devices = { $devices } priority 0
      $spared
      $3
    }
    chain outgoing {
      type filter hook egress devices = { $devices } priority 0
      $spared
      $4
    }
  }"
}

# Prints a table that drops packets to TCP and UDP ports: port_table NAME DEVICES both|in|out PORT,...
port_table() {
  local match="meta l4proto { tcp, udp } th dport { $4 }" incoming='' outgoing=''
  [ "$3" = out ] || incoming="$match jump lose_incoming"
  [ "$3" = in ] || outgoing="$match jump lose_outgoing"
  device_table "$1" "$2" "$incoming" "$outgoing"
}

# Loads rules in one transaction, so that an error changes nothing: load_rules RULES [WRAPPER...]
load_rules() {
  local error
  error=$("${@:2}" nft --file - 2>&1 <<< "$1") ||
    fail "cannot load nftables rules, which need nft 1.0.1 and Linux 5.16 or newer: ${error%%$'\n'*}"
}

# Sums the packet counters in the output of `nft list`.
count_packets() { awk '{ for (i = 1; i < NF; i++) if ($i == "packets") sum += $(i + 1) } END { print sum + 0 }'; }
