#!/usr/bin/env bash
# Injects a fault into some pods of this machine, and prints the proof:
#   in-pods.sh ID pause -- POD...
#   in-pods.sh ID isolate -- POD...
#   in-pods.sh ID block both|in|out PORTS -- POD...
#   in-pods.sh ID slow RATE DELAY LOSS MACHINE... -- POD...
#   in-pods.sh ID restore
# A POD is NAME/UID/ADDRESS.
# Lists have commas. The function `slow` is slow.sh.
# Before each change, the command that undoes it goes into the file of this ID.
undo=/run/quorate/in-pods-$1 id=$1 fault=$2
shift 2
parameters=()
while [ "${1:---}" != -- ]; do parameters+=("$1") && shift; done
pods=("${@:2}")

remember() { echo "$*" >> "$undo"; }
# inside NAMESPACE COMMAND...: the namespace is a name or a path.
inside() {
  case $1 in
  /*) nsenter --net="$1" "${@:2}" ;;
  *) ip netns exec "$@" ;;
  esac
}
# Kubernetes may replace a pod that has a fault. The fault then ends with the pod.
exists() { [ -e "/run/netns/$1" ] || { replaced=yes && false; }; }
# The same pod gets a new network namespace if its sandbox dies.
keeps_namespace() { # NAMESPACE UID
  if exists "$1"; then has_pods=yes; else [ -z "$(quorate_processes "$2")" ]; fi
}

checksum() { inside "$1" nft --stateless list table netdev "$2" | cksum | cut -d ' ' -f 1; } # NAMESPACE TABLE
# When a pod ends, the kernel removes the chains of its network devices.
is_unchanged() { # NAMESPACE TABLE UID CHECKSUM
  [ "$(checksum "$1" "$2")" = "$4" ] || [ -z "$(quorate_processes "$3")" ]
}
# Also adds the packets that the table has dropped to $dropped.
remove_table() { # NAMESPACE TABLE
  local tables rules
  # If nft does not work, the rules must not seem to be gone.
  tables=$(inside "$1" nft list tables) || fail "cannot list the nftables tables"
  [[ $tables == *"$2"* ]] || return 0
  rules=$(inside "$1" nft list table netdev "$2")
  inside "$1" nft delete table netdev "$2" || fail "cannot remove the nftables table $2"
  dropped=$((dropped + $(count_packets <<< "$rules")))
  [[ $rules != *'jump lose'* ]] || was_active=yes
}
# Each pod has its own table, named `$table`. The counters would end with the pod, so this keeps its namespace until the revert.
add_table_in_pod() { # RULES
  local kept=$undo-$namespace
  touch "$kept" && remember rm "$kept"
  mount --bind "/run/netns/$namespace" "$kept"
  remember umount "$kept"
  remember remove_table "$kept" "$table"
  load_rules "$1" inside "$kept"
  remember is_unchanged "$kept" "$table" "$uid" "$(checksum "$kept" "$table")"
}
devices_of_pod() { inside "$namespace" ip -o link show | awk -F '[:@] *' '$2 != "lo" { print $2 }'; }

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
  # The sandbox does no work, and no restart of a container replaces it. Only containers mount something from this directory.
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
