#!/usr/bin/env bash
# Limits etcd's disk write throughput.
# Usage: slow-disk.sh MANIFESTS add BYTES_PER_SECOND
#        slow-disk.sh MANIFESTS remove
#
# cgroup v1 limits are not inherited, so a systemd unit applies the limit to each new container of
# the etcd pod.
verb=$2
state=/run/quorate/slow-disk

limit() { grep -h "^$device " "$@" 2> /dev/null || true; }
# measure RATE
# Writes two seconds' worth of data at RATE from etcd's cgroup, and prints the bytes per second.
measure() {
  local count=$((2 * $1 / 65536)) room from to
  # The disk may be almost full.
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

# target MANIFESTS
# Prints etcd's block device, the cgroup limit file of its container, and its data directory.
target() {
  local data pid device path
  data=$(etcd_option "$1" data-dir)
  pid=$(static_pod_pid etcd)
  [ -n "$pid" ] || fail "the static pod etcd is not running on this machine"
  # Limits apply to whole disks, not to partitions.
  device=$(findmnt --noheadings --first-only --output MAJ:MIN --target "$data" | tr -d ' ')
  if [ -e "/sys/dev/block/$device/partition" ]; then device=$(cat "/sys/dev/block/$device/../dev"); fi
  path=$(awk -F : '$2 == "blkio" { v1 = "/blkio" $3 "/blkio.throttle.write_bps_device" } $1 == 0 { v2 = $3 "/io.max" }
    END { print "/sys/fs/cgroup" (v1 ? v1 : v2) }' "/proc/$pid/cgroup")
  echo "$device $path $data"
}

# Prints the limits of a pod and of all its containers: limits_of_pod FILE_OF_A_CONTAINER
limits_of_pod() { limit "${1%/*/*}"{,/*}/"${1##*/}"; }

# Limits the pod and all its containers: set_limits BYTES_PER_SECOND|0 STATE
set_limits() {
  local device path file
  read -r device path _ < "$2"
  for file in "${path%/*/*}"{,/*}/"${path##*/}"; do
    # Setting a limit again would restart the wait of throttled writes.
    if [[ $1 != 0 && $'\n'$(< "$file") == *$'\n'"$device "* ]]; then continue; fi
    case $file in
    */io.max) echo "$device wbps=${1/#0/max}" ;;
    *) echo "$device $1" ;;
    esac 2> /dev/null > "$file" || true
  done
}

shopt -s inherit_errexit
case $verb in
add)
  looking
  rate=$3
  found=$(target "$1")
  read -r device path data <<< "$found"
  [ -e "$path" ] || refuse "the cgroups of this machine cannot limit disk writes"
  [ -z "$(limits_of_pod "$path")" ] || refuse "the disk of $data already has a limit: $(limits_of_pod "$path")"
  before=$(measure "$rate")
  changing
  mkdir -p "$(dirname "$state")"
  echo "$found" > "$state"
  set_limits "$rate" "$state"
  { declare -f set_limits && echo "while sleep 0.1; do set_limits $rate $state; done"; } > "$state.sh"
  systemd-run --quiet --collect --unit quorate-slow-disk bash "$state.sh"
  [ -n "$(limit "${path%/*/*}/${path##*/}")" ] || fail "the limit was not applied to the disk of $data"
  now=$(measure "$rate")
  [ "$now" -le "$((rate * 3 / 2))" ] || fail "$data still accepts $now bytes per second"
  echo "writes to $data on disk $device slowed down from $before to $now bytes per second"
  ;;
remove)
  [ -e "$state" ] || gone "the machine was rebooted, or the disk never had a limit"
  read -r device path data < "$state"
  lasted=yes
  limits=$(limits_of_pod "$path")
  systemctl stop quorate-slow-disk 2> /dev/null || lasted=no
  set_limits 0 "$state"
  [ -d "${path%/*/*}" ] || lasted=no
  [ -z "$(limits_of_pod "$path")" ] || fail "the limit is still active: $(limits_of_pod "$path")"
  rm -f "$state" "$state.sh"
  [ "$lasted" = yes ] || [ -z "$limits" ] || partly_gone "the unit that maintains the limit was stopped"
  [ "$lasted" = yes ] || gone "etcd's pod was replaced, or its limit was removed"
  echo "removed the limit from the disk of $data"
  ;;
esac
