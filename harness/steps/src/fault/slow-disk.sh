#!/usr/bin/env bash
# Limits how fast some pods can write to their volumes, or else etcd to its disk, and prints the proof:
# slow-disk.sh MANIFESTS add BYTES_PER_SECOND [POD_UID...] | remove
# The containers of a pod share the limit of its control group. cgroup v1 does not inherit limits, so a unit moves their processes into
# that group. Until then, a new process has the limit of its container.
verb=$2
state=/run/quorate/slow-disk

limit() { grep -h "^$device " "$@" 2> /dev/null || true; }
# measure RATE: writes as much as RATE allows in two seconds, in the control group, and prints the actual bytes per second.
measure() {
  local count=$((2 * $1 / 65536)) room from to
  # A volume may be small.
  room=$(($(df --output=avail --block-size=64K "$data" | tail -n 1) / 2))
  if [ "$count" -gt "$room" ]; then count=$room; fi
  if [ "$count" -lt 2 ]; then count=2; fi
  from=$(date +%s%N)
  GROUP=${path%/*} bash -c 'echo $$ > "$GROUP/cgroup.procs" && exec dd if=/dev/zero of="$0" bs=64k count="$1" oflag=dsync status=none' \
    "$data/quorate-probe" "$count"
  to=$(date +%s%N)
  rm "$data/quorate-probe"
  echo $((count * 65536 * 1000 / ((to - from) / 1000000 + 1)))
}

# Prints the device of a folder, the file with the limits of a process, and the folder: target FOLDER PID
target() {
  local device path
  # Limits apply to whole disks, not to partitions.
  device=$(findmnt --noheadings --first-only --output MAJ:MIN --target "$1" | tr -d ' ')
  if [ -e "/sys/dev/block/$device/partition" ]; then device=$(cat "/sys/dev/block/$device/../dev"); fi
  # The process may have ended.
  path=$(awk -F : '$2 == "blkio" { v1 = "/blkio" $3 "/blkio.throttle.write_bps_device" } $1 == 0 { v2 = $3 "/io.max" }
    END { print "/sys/fs/cgroup" (v1 ? v1 : v2) }' "/proc/$2/cgroup" 2> /dev/null) || return 0
  echo "$device $path $1"
}

targets_of_etcd() { # MANIFESTS
  data=$(etcd_option "$1" data-dir)
  pid=$(static_pod_pid etcd)
  [ -n "$pid" ] || fail "the static pod etcd is not running here"
  target "$data" "$pid"
}

targets_of_pods() { # UID...
  for pod; do
    folders=$(volumes_of "$pod")
    pids=$(quorate_processes "$pod" containers/ | cut -d ' ' -f 2)
    [ -n "$pids" ] || fail "one of the pods has no running container"
    for data in $folders; do
      for pid in $pids; do target "$data" "$pid"; done
    done
  done | sort --unique
}

# Prints the limits of a pod and of all its containers: limits_of_pod FILE_OF_A_CONTAINER
limits_of_pod() { limit "${1%/*/*}"{,/*}/"${1##*/}"; }

# Limits the pods of the targets, and all their containers: set_limits BYTES_PER_SECOND|0 STATE
set_limits() {
  local device path file
  while read -r device path _; do
    for file in "${path%/*/*}"{,/*}/"${path##*/}"; do
      # Setting a limit again would make the writes that wait for it start over.
      if [[ $1 != 0 && $'\n'$(< "$file") == *$'\n'"$device "* ]]; then continue; fi
      case $file in
      */io.max) echo "$device wbps=${1/#0/max}" ;;
      *) echo "$device $1" ;;
      esac 2> /dev/null > "$file" || true
    done
    if [[ $path == */io.max ]]; then continue; fi
    if [ "$1" = 0 ]; then move_to_containers "${path%/*/*}"; else move_to_pod "${path%/*/*}"; fi 2> /dev/null || true
  done < "$2"
}
move_to_pod() { # GROUP_OF_THE_POD
  local list pid
  for list in "$1"/*/cgroup.procs; do
    while read -r pid; do echo "$pid" > "$1/cgroup.procs"; done < "$list"
  done
}
# The other controllers still know the container of a process. A process may start another one meanwhile.
move_to_containers() { # GROUP_OF_THE_POD
  local pid
  for _ in 1 2 3; do
    while read -r pid; do
      echo "$pid" > "$1/$(sed -n 's|.*:memory:.*/||p' "/proc/$pid/cgroup")/cgroup.procs"
    done < "$1/cgroup.procs"
  done
}

shopt -s inherit_errexit
case $verb in
add)
  looking
  rate=$3
  if [ $# -gt 3 ]; then targets=$(targets_of_pods "${@:4}"); else targets=$(targets_of_etcd "$1"); fi
  while read -r device path data; do
    [ -e "$path" ] || refuse "the control groups of this machine cannot limit disk writes"
    [ -z "$(limits_of_pod "$path")" ] || refuse "the disk of $data already has a limit: $(limits_of_pod "$path")"
  done <<< "$targets"
  # Measuring takes long at a low rate, so the first target stands for all.
  read -r device path data <<< "$targets"
  before=$(measure "$rate")
  changing
  mkdir -p "$(dirname "$state")"
  echo "$targets" > "$state"
  set_limits "$rate" "$state"
  { declare -f set_limits move_to_pod && echo "while sleep 0.1; do set_limits $rate $state; done"; } > "$state.sh"
  systemd-run --quiet --collect --unit quorate-slow-disk bash "$state.sh"
  while read -r device path data; do
    [ -n "$(limit "${path%/*/*}/${path##*/}")" ] || fail "the disk of $data has not taken the limit"
  done <<< "$targets"
  read -r device path data <<< "$targets"
  now=$(measure "$rate")
  [ "$now" -le "$((rate * 3 / 2))" ] || fail "$data still takes $now bytes per second"
  echo "writes to $data on disk $device slowed down from $before to $now bytes per second"
  ;;
remove)
  [ -e "$state" ] || gone "the machine was rebooted, or the disk never had a limit"
  lasted=yes
  limits=$(while read -r device path _; do limits_of_pod "$path"; done < "$state")
  systemctl stop quorate-slow-disk 2> /dev/null || lasted=no
  set_limits 0 "$state"
  while read -r device path data; do
    [ -d "${path%/*/*}" ] || lasted=no
    [ -z "$(limits_of_pod "$path")" ] || fail "the limit is still active: $(limits_of_pod "$path")"
    echo "removed the limit from the disk of $data"
  done < "$state"
  rm -f "$state" "$state.sh"
  [ "$lasted" = yes ] || [ -z "$limits" ] || partly_gone "one of the pods was replaced, or the unit that keeps the limit was stopped"
  [ "$lasted" = yes ] || gone "a pod was replaced, or its limit was removed"
  ;;
esac
