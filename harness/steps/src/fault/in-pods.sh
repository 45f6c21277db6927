#!/usr/bin/env bash
# Injects a fault into some pods of this machine, and prints the proof:
#   in-pods.sh ID pause -- POD...
#   in-pods.sh ID isolate -- POD...
#   in-pods.sh ID block both|in|out PORTS -- POD...
#   in-pods.sh ID partition both|in|out pods|machines|others PEERS SPARED [PODS_OF_THE_MACHINES] -- POD...
#   in-pods.sh ID slow RATE DELAY LOSS MACHINE... -- POD...
#   in-pods.sh ID restore [SEEN_PEER...]
# A POD is NAME/UID/ADDRESS. A SEEN_PEER is ADDRESS, or ADDRESS/UID if it existed at the same time as that pod.
# Lists have commas. The function `slow` is slow.sh.
# Before each change, the command that undoes it goes into the file of this ID.
undo=/run/quorate/in-pods-$1 id=$1 fault=$2
shift 2
parameters=()
while [ "${1:---}" != -- ]; do parameters+=("$1") && shift; done
pods=("${@:2}")

remember() { echo "$*" >> "$undo"; }
# inside NAMESPACE COMMAND...: the namespace is a name, a path, or `-` for that of the machine.
inside() {
  case $1 in
  -) "${@:2}" ;;
  /*) nsenter --net="$1" "${@:2}" ;;
  *) ip netns exec "$@" ;;
  esac
}
# Kubernetes may replace a pod that has a fault. The fault then ends with the pod.
exists() { [ "$1" = - ] || [ -e "/run/netns/$1" ] || { replaced=yes && false; }; }
# The same pod gets a new network namespace if its sandbox dies.
keeps_namespace() { # NAMESPACE UID
  if exists "$1"; then has_pods=yes; else [ -z "$(quorate_processes "$2")" ]; fi
}

# Each pod has its own nftables table, named `$table`, in its network namespace or in that of the machine.
add_table() { # NAMESPACE FAMILY RULES
  remember remove_table "$1" "$2" "$table"
  load_rules "$3" inside "$1"
  remember is_unchanged "$1" "$2" "$table" "$uid" "$(checksum "$1" "$2" "$table")"
}
checksum() { inside "$1" nft --stateless list table "$2" "$3" | cksum | cut -d ' ' -f 1; } # NAMESPACE FAMILY TABLE
# When a pod ends, the kernel removes the chains of its network devices.
is_unchanged() { # NAMESPACE FAMILY TABLE UID CHECKSUM
  [ "$(checksum "$1" "$2" "$3")" = "$5" ] || [ -z "$(quorate_processes "$4")" ]
}
# Also adds the packets that the table has dropped to $dropped.
remove_table() { # NAMESPACE FAMILY TABLE
  local tables rules
  # If nft does not work, the rules must not seem to be gone.
  tables=$(inside "$1" nft list tables) || fail "cannot list the nftables tables"
  [[ $tables == *"$3"* ]] || return 0
  rules=$(inside "$1" nft list table "$2" "$3")
  inside "$1" nft delete table "$2" "$3" || fail "cannot remove the nftables table $3"
  dropped=$((dropped + $(count_packets <<< "$rules")))
  [[ $rules != *'jump lose'* ]] || was_active=yes
}
# The counters would end with the pod, so this keeps its namespace until the revert.
add_table_in_pod() { # RULES
  local kept=$undo-$namespace
  touch "$kept" && remember rm "$kept"
  mount --bind "/run/netns/$namespace" "$kept"
  remember umount "$kept"
  add_table "$kept" netdev "$1"
}
devices_of_pod() { inside "$namespace" ip -o link show | awk -F '[:@] *' '$2 != "lo" { print $2 }'; }

# Prints the networks in the routing table that contain an address, the smallest first.
networks_of() { ip -4 route show to match "$1" | awk 'match($0, "[0-9.]+/[0-9]+") { print substr($0, RSTART, RLENGTH) }' | sort -t / -k 2nr; }
# Prints the network of each pod that is on another machine. An overlay does not route that through the machine's address.
pod_networks() { # PODS
  local peer
  for peer in ${1//,/ }; do
    networks_of "$peer" | grep -vxF -m 1 -f <(networks_of "$address") || true
  done | sort --unique
}
# Prints the networks that are routed through these machines. For this machine, prints its addresses and the network of its pods.
behind() {
  local peer
  for peer; do
    routed "$peer"
    [ -n "$(ip -o -4 address show to "$peer")" ] || continue
    ip -o -4 address show scope global | awk -F '[ /]+' '{ print $4 }'
    networks_of "$address" | grep -vxF -m 1 -f <(networks_of "$peer") || true
  done
}
# Prints a table for the machine, with the same rules at several hooks: machine_table RULES HOOK...
machine_table() {
  local hook
  echo "table inet $table {"
  lose_chain lose drop
  for hook in "${@:2}"; do echo "chain $hook { type filter hook $hook priority filter; $1 }"; done
  echo '}'
}
# These rules are on the machine, because only there is the address of a Service translated.
partition() { # both|in|out pods|machines|others PEERS SPARED [PODS_OF_THE_MACHINES]
  local direction=$1 kind=$2 hooks=(postrouting input) peers networks rules=''
  IFS=, read -r -a peers <<< "$3"
  [ "$kind" = others ] || remember knows_peers "$namespace" "$uid" "$3,$4"
  case $kind in
  machines) mapfile -t -O "${#peers[@]}" peers < <(behind "${peers[@]}" && pod_networks "${5-}") ;;
  others) peers=(0.0.0.0/0) hooks=(forward) ;;
  esac
  if [ "$kind" = pods ]; then assert_address_is_kept "$3,$4" "${hooks[@]}"; else assert_address_is_kept "$4" "${hooks[@]}"; fi
  networks=$(printf '%s\n' "${peers[@]}" | commas)
  [ "$direction" = in ] || rules+="ip saddr $address ip daddr { $networks } ip daddr != { $4 } jump lose; "
  [ "$direction" = out ] || rules+="ip daddr $address ip saddr { $networks } ip saddr != { $4 } jump lose; "
  add_table - inet "$(machine_table "$rules" "${hooks[@]}")"
  assert_unreachable "$3"
}
# A peer that came after the end of the pod is no hole. It may be its successor.
knows_peers() { # NAMESPACE UID KNOWN
  local seen peer
  for seen in "${parameters[@]}"; do
    peer=${seen%/*}
    [[ ,$3, != *,$peer,* ]] || continue
    if [ "$seen" = "$peer/$2" ] || exists "$1"; then
      lapsed="\`from\` has gained the address $peer, which was not cut off; use \`block\`, or \`from: others\`"
    fi
  done
}
# Prints the peers that answer a ping from the pod.
answering() { # PEERS
  local peer
  for peer in ${1//,/ }; do
    { ! answers_ping "$peer" inside "$namespace" || echo "$peer"; } &
  done | paste -s -d ' '
}
# The rules know a pod by its address. If the network replaces this pod's address on the way to other pods, it replaces theirs too.
assert_address_is_kept() { # PEERS HOOK...
  local translated
  remember remove_table - inet "$table"
  load_rules "$(machine_table "ip saddr { $1 } ip daddr $address icmp type echo-reply ct status snat counter;" "${@:2}")"
  answering "$1" > /dev/null
  translated=$(nft list table inet "$table" | count_packets)
  nft delete table inet "$table"
  [ "$translated" = 0 ] ||
    fail "the network plugin hides $name behind the address of its node, so \`partition\` cannot tell pods apart. Use \`block\` or \`isolate\`"
}
assert_unreachable() {
  local answering
  answering=$(answering "$1")
  [ -z "$answering" ] || fail "$name still reaches $answering: the network plugin bypasses \`partition\`. Use \`block\` or \`isolate\`"
  echo "$name gets no answer to pings from ${1//,/, }"
}

slow_inside() {
  exists "$1" || return 0
  SLOW_STATE=$undo-$1 inside "$1" bash -euo pipefail -c "$(declare -f); slow \"\$@\"" slow "${@:2}" && was_active=yes
}

# Whether each thread of a process has stopped or ended. A zombie never stops.
is_stopped() { ! grep -qs '^State:.[^TtZX]' "/proc/$1/task/"*/status; }
# Parents come first, so that they do not see their children stop. A process may start another one meanwhile.
pause() {
  local started pid running
  for _ in $(seq 300); do
    running=no
    while read -r started pid; do
      ! is_stopped "$pid" || continue
      running=yes
      grep -qx "resume $started $pid $uid" "$undo" || remember resume "$started" "$pid" "$uid"
      kill -STOP "$pid" 2> /dev/null || true
    done < <(quorate_processes "$uid" | sort -n -k 1,1 -k 2,2)
    [ "$running" = yes ] || return 0
    sleep 0.1
  done
  fail "a process of $name is still running after SIGSTOP"
}
resume() { # START_TIME PID UID
  local stat fields
  stat=$(cat "/proc/$2/stat" 2> /dev/null)
  read -r -a fields <<< "${stat##*) }"
  if [ "${fields[19]-}" != "$1" ]; then
    replaced=yes
    return 0
  fi
  is_stopped "$2" && kill -CONT "$2" || return
  # The sandbox does no work, and no restart of a container replaces it. Only containers mount something from this folder.
  if grep -qsF "/$3/containers/" "/proc/$2/mountinfo"; then was_active=yes has_pods=yes; fi
}

inject() {
  local table=quorate-$id-$uid all_ip
  [ "$fault" = pause ] || remember keeps_namespace "$namespace" "$uid"
  case $fault in
  pause)
    pause
    echo "stopped all processes of $name"
    ;;
  isolate)
    all_ip='meta protocol { ip, ip6 }'
    add_table_in_pod "$(device_table "$table" "$(devices_of_pod)" "$all_ip jump lose_incoming" "$all_ip jump lose_outgoing")"
    echo "$name drops all packets"
    ;;
  block)
    add_table_in_pod "$(port_table "$table" "$(devices_of_pod)" "${parameters[@]}")"
    echo "$name drops packets to TCP and UDP ports ${parameters[1]}"
    ;;
  partition) partition "${parameters[@]}" ;;
  slow)
    remember slow_inside "$namespace" remove "$address"
    proof=$(slow_inside "$namespace" add "$address" "${parameters[@]}") || exit 1
    echo "$name: $proof"
    ;;
  esac
}

if [ "$fault" = restore ]; then
  [ -e "$undo" ] || gone "the machine no longer knows it"
  replaced='' lapsed='' dropped='' was_active='' has_pods=''
  while read -r -a command; do "${command[@]}" > /dev/null || lapsed='something else has ended it in one of the pods'; done < <(tac "$undo")
  rm "$undo"
  if [[ -n $lapsed && -n $was_active && -n $has_pods ]]; then partly_gone "$lapsed"; fi
  [ -z "$lapsed" ] || gone "$lapsed"
  ended=${replaced:+; some of them or their processes had ended meanwhile}
  if [ -z "$has_pods" ]; then
    ended='; all of them had ended or restarted meanwhile'
    result pods-remaining 0
  fi
  [ -z "$dropped" ] || result dropped-packets "$dropped"
  echo "ended the fault in the pods${dropped:+, which dropped $dropped packets}$ended"
  exit
fi

looking
[ ! -e "$undo" ] || refuse "these pods still have an earlier $fault"
if [[ $fault != pause && $fault != slow ]]; then nft list tables > /dev/null || refuse "\`$fault\` needs nft: install the package nftables"; fi
found=()
for pod in "${pods[@]}"; do
  IFS=/ read -r name uid address <<< "$pod"
  pid=$(quorate_processes "$uid" containers/ | quorate_oldest)
  [ -n "$pid" ] || refuse "no container of $name is running: wait until the pod is ready"
  namespace=$(ip netns identify "$pid" | head -n 1)
  if [ "$fault" = pause ]; then
    ! is_stopped "$pid" || refuse "$name is paused already"
  elif [ -z "$namespace" ]; then
    refuse "$name has no network of its own: remove \`pods\`, and write \`on: node-of LABELS\`"
  fi
  found+=("$pod/$namespace")
done
changing
mkdir -p "$(dirname "$undo")"
touch "$undo"
for pod in "${found[@]}"; do
  IFS=/ read -r name uid address namespace <<< "$pod"
  inject
done | paste -s -d ';' | sed 's/;\([^ ]\)/; \1/g'
