#!/usr/bin/env bash
# Limits how fast etcd can write to its disk, and prints the proof: slow-disk.sh MANIFESTS add BYTES_PER_SECOND | remove
# The limit is set on the control group of etcd's container. If kubelet starts a new container, the limit is gone.
verb=$2
state=/run/quorate/slow-disk

limit() { grep -h "^$device " "$1" 2> /dev/null || true; }
# measure RATE: writes as much as RATE allows in two seconds, in etcd's control group, and prints the actual bytes per second.
measure() {
  local count=$((2 * $1 / 65536)) from to
  if [ "$count" -lt 2 ]; then count=2; fi
  from=$(date +%s%N)
  GROUP=$group bash -c 'echo $$ > "$GROUP/cgroup.procs" && exec dd if=/dev/zero of="$0" bs=64k count="$1" oflag=dsync status=none' \
    "$data/quorate-probe" "$count"
  to=$(date +%s%N)
  rm "$data/quorate-probe"
  echo $((count * 65536 * 1000 / ((to - from) / 1000000 + 1)))
}

case $verb in
add)
  looking
  rate=$3
  data=$(etcd_option "$1" data-dir)
  pid=$(static_pod_pid etcd)
  [ -n "$pid" ] || refuse "the static pod etcd is not running here"
  # Limits apply to whole disks, not to partitions.
  device=$(findmnt --noheadings --output MAJ:MIN --target "$data" | tr -d ' ')
  if [ -e "/sys/dev/block/$device/partition" ]; then device=$(cat "/sys/dev/block/$device/../dev"); fi
  group=$(awk -F : '$2 == "blkio" { print "/sys/fs/cgroup/blkio" $3 }' "/proc/$pid/cgroup") file=blkio.throttle.write_bps_device
  if [ -z "$group" ]; then group=$(awk -F : '$1 == 0 { print "/sys/fs/cgroup" $3 }' "/proc/$pid/cgroup") file=io.max; fi
  if [ -n "$(limit "$group/$file")" ]; then refuse "etcd's disk already has a limit: $(limit "$group/$file")"; fi
  before=$(measure "$rate")
  changing
  mkdir -p "$(dirname "$state")"
  echo "$device $group/$file" > "$state"
  case $file in
  io.max) echo "$device wbps=$rate" > "$group/$file" ;;
  *) echo "$device $rate" > "$group/$file" ;;
  esac
  now=$(measure "$rate")
  if [ "$now" -gt "$((rate * 3 / 2))" ]; then
    fail "etcd can still write $now bytes per second"
  fi
  echo "writes to etcd's disk $device slowed down from $before to $now bytes per second"
  ;;
remove)
  [ -e "$state" ] || gone "the machine was rebooted, or etcd's disk never had a limit"
  read -r device path < "$state"
  held=$(limit "$path")
  rm "$state"
  case $path in
  */io.max) [ ! -e "$path" ] || echo "$device wbps=max" > "$path" ;;
  *) [ ! -e "$path" ] || echo "$device 0" > "$path" ;;
  esac
  if [ -z "$held" ]; then
    gone "etcd's container was replaced, or its limit was removed"
  fi
  [ -z "$(limit "$path")" ] || fail "the limit is still active: $(limit "$path")"
  echo "removed the limit from etcd's disk $device"
  ;;
esac
