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
# shellcheck disable=SC2154 # common.sh sets `discard`
undo=/run/quorate/in-pods-$1 chain=quorate-pods-${1#*-} label=quorate-$1 fault=$2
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

mangle() { inside "$1" "$(command -v iptables || command -v iptables-legacy)" --wait 10 --table mangle "${@:2}"; }
add_rule() { remember remove_rule "$@" && mangle "$1" -I "${@:2}" -m comment --comment "$label"; }
remove_rule() {
  exists "$1" || return 0
  mangle "$1" -D "${@:2}" -m comment --comment "$label" || return
  [[ $* != *NFQUEUE* ]] || was_active=yes
}
# Adds the packets that this fault has dropped in a namespace to $dropped.
count_drops() {
  dropped=$(mangle "$1" -L -v -x -n | without_own_pings | awk -v label="$label" -v sum="$dropped" '$3 == "NFQUEUE" && index($0, label) { sum += $1 } END { print sum + 0 }')
}
# The counters would end with the pod, so this keeps its namespace until the revert.
keep_counters() {
  local kept=$undo-$namespace
  touch "$kept" && remember rm "$kept"
  mount --bind "/run/netns/$namespace" "$kept"
  remember umount "$kept"
  remember count_drops "$kept"
}

# separate PEERS RULE...: for the packets between the pod and these peers.
separate() {
  [ -n "$1" ] || return 0
  [ "$direction" = in ] || add_rule - "$chain" -s "$address" -d "$@"
  [ "$direction" = out ] || add_rule - "$chain" -d "$address" -s "$@"
}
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
# These rules are on the machine, because only there is the address of a Service translated.
partition() {
  local direction=$1 kind=$2 hooks=(POSTROUTING INPUT) peers networks hook
  IFS=, read -r -a peers <<< "$3"
  [ "$kind" = others ] || remember knows_peers "$namespace" "$uid" "$3,$4"
  case $kind in
  machines) mapfile -t -O "${#peers[@]}" peers < <(behind "${peers[@]}" && pod_networks "${5-}") ;;
  others) peers=(0.0.0.0/0) hooks=(FORWARD) ;;
  esac
  if ! grep -q -e "-X $chain" "$undo"; then
    remember mangle - -X "$chain"
    mangle - -N "$chain"
    for hook in "${hooks[@]}"; do add_rule - "$hook" -j "$chain"; done
  fi
  if [ "$kind" = pods ]; then assert_address_is_kept "$3,$4"; else assert_address_is_kept "$4"; fi
  networks=$(IFS=, && echo "${peers[*]}")
  separate "$networks" "${discard[@]}"
  for_own_pings separate "$networks" "${discard[@]}"
  separate "$4" -j RETURN
  assert_unreachable "$3"
  add_nft_table "$networks" "$4" "${hooks[@]}" 2> /dev/null && return
  for hook in "${hooks[@]}"; do remember find_bypassing_rules "$hook"; done
  echo "a newer rule of a firewall could let its packets pass, because nft is missing or has failed"
}
find_bypassing_rules() { bypassing+=$(mangle - -L "$1" -v -x -n | accepting_before "$chain"); } # HOOK
# A firewall may put a rule that accepts packets before the chain of iptables. Only then does a packet get to this table.
add_nft_table() { # PEERS SPARED HOOK...
  local table=$chain-$uid rules='' hook
  [ "$direction" = in ] || rules+="ip saddr $address ip daddr { $1 } ip daddr != { $2 } jump lose; "
  [ "$direction" = out ] || rules+="ip daddr $address ip saddr { $1 } ip saddr != { $2 } jump lose; "
  remember remove_nft_table "$table"
  nft --file - << END
table ip $table {
  chain lose {
    meta l4proto icmp ip length 61 drop
    counter drop
  }
  $(for hook in "${@:3}"; do echo "chain $hook { type filter hook ${hook,,} priority filter; $rules }"; done)
}
END
}
remove_nft_table() { # NAME
  local packets
  packets=$(nft list chain ip "$1" lose 2> /dev/null | awk '$1 == "counter" { print $3 }') || return 0
  nft delete table ip "$1" || return
  [ -z "$packets" ] || was_active=yes dropped=$((dropped + packets))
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
assert_address_is_kept() { # PEERS
  local translated
  add_rule - "$chain" -s "$1" -d "$address" -p icmp --icmp-type echo-reply -m conntrack --ctstate SNAT
  answering "$1" > /dev/null
  translated=$(mangle - -L "$chain" --verbose --numeric | awk '/SNAT/ { packets += $1 } END { print packets }')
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
  [ "$fault" = pause ] || remember keeps_namespace "$namespace" "$uid"
  case $fault in
  pause)
    pause
    echo "stopped all processes of $name"
    ;;
  isolate)
    add_rule "$namespace" PREROUTING ! -i lo "${discard[@]}"
    add_rule "$namespace" POSTROUTING ! -o lo "${discard[@]}"
    for_own_pings add_rule "$namespace" PREROUTING ! -i lo "${discard[@]}"
    for_own_pings add_rule "$namespace" POSTROUTING ! -o lo "${discard[@]}"
    keep_counters
    echo "$name drops all packets"
    ;;
  block)
    for protocol in tcp udp; do
      ports=(-p "$protocol" -m multiport --dports "${parameters[1]}" "${discard[@]}")
      [ "${parameters[0]}" = out ] || add_rule "$namespace" PREROUTING ! -i lo "${ports[@]}"
      [ "${parameters[0]}" = in ] || add_rule "$namespace" POSTROUTING ! -o lo "${ports[@]}"
    done
    keep_counters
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
  replaced='' lapsed='' dropped='' was_active='' has_pods='' bypassing=''
  if grep -q -e "-X $chain" "$undo"; then count_drops -; fi
  while read -r -a command; do "${command[@]}" > /dev/null || lapsed='something else has ended it in one of the pods'; done < <(tac "$undo")
  rm "$undo"
  if [[ -n $lapsed && -n $was_active && -n $has_pods ]]; then partly_gone "$lapsed"; fi
  [ -z "$lapsed" ] || gone "$lapsed"
  assert_not_bypassed "$bypassing"
  ended=${replaced:+; some of them or their processes had ended meanwhile}
  [ -n "$has_pods" ] || ended='; all of them had ended or restarted meanwhile'
  echo "ended the fault in the pods${dropped:+, which dropped $dropped packets}$ended"
  exit
fi

looking
[ ! -e "$undo" ] || refuse "these pods still have an earlier $fault"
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
