#!/usr/bin/env bash
# Injects or reverts a fault in pods on this machine. Usage:
#   in-pods.sh ID pause -- POD...
#   in-pods.sh ID isolate -- POD...
#   in-pods.sh ID block both|in|out PORTS -- POD...
#   in-pods.sh ID slow RATE DELAY LOSS MACHINE... -- POD...
#   in-pods.sh ID restore
# POD is NAME/UID/ADDRESS, and PORTS is comma-separated. in_pods.rs prepends slow.sh as the function
# `slow`. Undo commands are appended to a log named after ID, which `restore` runs in reverse.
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
# A pod gets a new network namespace if its sandbox dies, which ends the fault early.
keeps_namespace() { # NAMESPACE UID
  if exists "$1"; then has_pods=yes; else [ -z "$(quorate_processes "$2")" ]; fi
}

checksum() { inside "$1" nft --stateless list table netdev "$2" | cksum | cut -d ' ' -f 1; } # NAMESPACE TABLE
# When a pod ends, the kernel removes the chains of its network devices.
is_unchanged() { # NAMESPACE TABLE UID CHECKSUM
  [ "$(checksum "$1" "$2")" = "$4" ] || [ -z "$(quorate_processes "$3")" ]
}
# Deletes a table, and adds the number of packets that it dropped to $dropped.
remove_table() { # NAMESPACE TABLE
  local tables rules
  # A failure of nft must not be mistaken for a missing table.
  tables=$(inside "$1" nft list tables) || fail "cannot list the nftables tables"
  [[ $tables == *"$2"* ]] || return 0
  rules=$(inside "$1" nft list table netdev "$2")
  inside "$1" nft delete table netdev "$2" || fail "cannot remove the nftables table $2"
  dropped=$((dropped + $(count_packets <<< "$rules")))
  [[ $rules != *'jump lose'* ]] || was_active=yes
}
# Loads `$table` into the pod's network namespace. A bind mount keeps the namespace alive until the
# revert, so that the packet counters survive the pod.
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

# Whether all threads of a process have stopped or exited. Zombies never enter the stopped state.
is_stopped() { ! grep -qs '^State:.[^TtZX]' "/proc/$1/task/"*/status; }
# Stops parents first, so that they do not see their children stop. Repeats to catch new forks.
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
  # Ignore the sandbox process, which does no work and survives container restarts. Only containers
  # have mounts from this directory.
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
  [ -e "$undo" ] || gone "the machine has no record of the fault"
  replaced='' lapsed='' dropped='' was_active='' has_pods=''
  while read -r -a command; do "${command[@]}" > /dev/null || lapsed='it was removed from one of the pods'; done < <(tac "$undo")
  rm "$undo"
  if [[ -n $lapsed && -n $was_active && -n $has_pods ]]; then partly_gone "$lapsed"; fi
  [ -z "$lapsed" ] || gone "$lapsed"
  ended=${replaced:+; some pods or processes had already exited}
  if [ -z "$has_pods" ]; then
    ended='; all pods had already exited or restarted'
    result pods-remaining 0
  fi
  [ -z "$dropped" ] || result dropped-packets "$dropped"
  echo "reverted the fault in the pods${dropped:+, which dropped $dropped packets}$ended"
  exit
fi

looking
[ ! -e "$undo" ] || refuse "an earlier $fault is still active in these pods"
if [[ $fault != pause && $fault != slow ]]; then nft list tables > /dev/null || refuse "\`$fault\` needs nft: install the package nftables"; fi
found=()
for pod in "${pods[@]}"; do
  IFS=/ read -r name uid address <<< "$pod"
  pid=$(quorate_processes "$uid" containers/ | quorate_oldest)
  [ -n "$pid" ] || refuse "no container of $name is running: wait until the pod is ready"
  namespace=$(ip netns identify "$pid" | head -n 1)
  if [ "$fault" = pause ]; then
    ! is_stopped "$pid" || refuse "$name is already paused"
  elif [ -z "$namespace" ]; then
    refuse "$name has no network namespace of its own: remove \`pods\`, and write \`on: node-of LABELS\`"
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
