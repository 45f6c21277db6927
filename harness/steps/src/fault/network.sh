#!/usr/bin/env bash
# Drops packets between a machine and the private network, and prints the proof:
#   network.sh partition ADDRESS both|in|out VIRTUAL_ADDRESS|- BYSTANDER,...|- PEER...
#   network.sh block ADDRESS both|in|out PORT...
#   network.sh restore ADDRESS partition|block PEER...
# ADDRESS is the machine's own address on the private network. Only the interface with this address is affected, so SSH still works.
# The rules see packets to and from pods too, on new and established connections. Incoming ones are dropped in the table raw, before the
# addresses of Services are translated, and before Calico accepts open connections in mangle. Outgoing ones are dropped in mangle.
# The rules for a peer cover its own address and everything that is routed through it.
verb=$1 address=$2
[ "$verb" = restore ] || looking
state=/run/quorate
# Each variant of iptables shows only its own rules. This is the one that the machine itself uses.
tool=$(command -v iptables || command -v iptables-legacy)
interface=$(interface_of "$address")

# ipt in|out ARGUMENT...
ipt() { "$tool" --wait 10 --table "$([ "$1" = in ] && echo raw || echo mangle)" "${@:2}"; }
both_ways() { ipt in "$@" && ipt out "$@"; }
rules() { both_ways -S | grep -e "quorate-$1-" || true; }
# lose in|out MATCH...
lose() { ipt "$1" -A "quorate-$verb-$1" "${@:2}" -m comment --comment quorate -j DROP; }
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
    in) ipt in -I PREROUTING -i "$on" -m comment --comment quorate -j "quorate-$verb-in" ;;
    out) ipt out -I POSTROUTING -o "$on" -m comment --comment quorate -j "quorate-$verb-out" ;;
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
  for chain in $(rules "$1" | awk '$1 == "-N" { print $2 }'); do
    way=${chain##*-}
    ipt "$way" -S | awk -v chain="$chain" '$1 == "-A" && $2 != chain && $NF == chain { sub(/^-A/, "-D"); print }' |
      while read -r -a rule; do ipt "$way" "${rule[@]}"; done
    ipt "$way" -F "$chain"
    ipt "$way" -X "$chain"
  done
}
lost() { both_ways -L -v -x -n | without_own_pings | awk -v chain="quorate-$1-" '/^Chain/ { ours = index($2, chain) == 1 } ours && $3 == "DROP" { sum += $1 } END { print sum + 0 }'; }

# Multicast and broadcast would reach all machines at once. Now only the bystanders get a copy, which is not tracked.
cut_multicast() { # BYSTANDER...
  local to_many=(-m addrtype --dst-type 'MULTICAST,BROADCAST' -m conntrack ! --ctstate UNTRACKED) bystander
  for bystander; do
    ipt out -A quorate-partition-out "${to_many[@]}" -j TEE --gateway "$bystander" 2> /dev/null || remark='; no machine gets its multicast, because the kernel lacks xt_TEE'
  done
  lose out "${to_many[@]}"
}
# The virtual address moves, so its packets are recognized by the machine that sends them.
cut_virtual_address() { # ADDRESS PEER...
  local peer mac
  for peer in "${@:2}"; do
    mac=$(ip neighbour show to "$peer" dev "$interface" | awk '$2 == "lladdr" { print $3 }')
    [ -z "$mac" ] || lose in -s "$1" -m mac --mac-source "$mac"
  done
}

inject() {
  local direction=$1 ways='in out' way before after virtual bystanders networks side remark=
  shift
  case $direction in in | out) ways=$direction ;; esac
  if [ -n "$(rules "$verb")" ]; then refuse "there are still rules of an earlier $verb"; fi
  if [ "$verb" = partition ]; then
    virtual=${1#-}
    IFS=, read -r -a bystanders <<< "${2#-}"
    shift 2
    before=$(answering "$@")
    networks=$(for peer; do echo "$peer" && routed "$peer"; done | paste -s -d ,)
  fi
  changing
  for way in $ways; do
    ipt "$way" -N "quorate-$verb-$way"
    if [ "$verb" = partition ]; then
      side=$([ "$way" = in ] && echo --source || echo --destination)
      for_own_pings lose "$way" "$side" "$networks"
      lose "$way" "$side" "$networks"
      case $way in
      in) [ -z "$virtual" ] || cut_virtual_address "$virtual" "$@" ;;
      out) cut_multicast "${bystanders[@]}" ;;
      esac
    else
      for protocol in tcp udp; do
        lose "$way" -p "$protocol" -m multiport --dports "$(IFS=, && echo "$*")"
      done
    fi
    hook "$way"
  done
  mkdir -p "$state"
  rules "$verb" > "$state/$verb"
  local count
  count=$(grep -c -e '-j DROP' "$state/$verb")
  for way in $ways; do
    grep -q -e "^-A P.*-j quorate-$verb-$way\$" "$state/$verb" || fail "no rule sends packets of $interface through the chain quorate-$verb-$way"
  done
  if [ "$verb" = partition ]; then
    after=$(answering "$@")
    [ -z "$after" ] || fail "these addresses still answer pings: $after"
    echo "$count rules on $interface drop packets; pinged $*; answers before: ${before:-none}; answers now: none$remark"
  else
    echo "$count rules on $interface drop packets to TCP and UDP ports $*"
  fi
}

restore() {
  local kind=$1 before after count
  shift
  before=$(rules "$kind") count=$(lost "$kind")
  remove "$kind"
  after=$(rules "$kind")
  [ -z "$after" ] || fail "cannot remove these rules: $after"
  if [ ! -e "$state/$kind" ] || [ "$before" != "$(cat "$state/$kind")" ]; then
    rm -f "$state/$kind"
    gone "the rules of $kind were changed or removed"
  fi
  rm "$state/$kind"
  echo "removed the rules of $kind, which dropped $count packets${*:+; pinged $*; answers now: $(answering "$@")}"
}

case $verb in
partition | block) inject "${@:3}" ;;
restore) restore "${@:3}" ;;
esac
