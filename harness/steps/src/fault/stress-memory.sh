#!/usr/bin/env bash
# Allocates memory until only LEAVE bytes are available, or frees it again.
# Usage: stress-memory.sh fill LEAVE | free
#
# A file in a ramfs holds the memory. Unlike a process, it cannot be OOM-killed, and unlike a tmpfs,
# it cannot be swapped out.
verb=$1 leave=${2:-0}
root=${FAKE_ROOT-} # only tests set this
place=$root/run/quorate/memory
file=$place/fill
# Other processes allocate and free memory all the time.
tolerance=$((8 << 20))
# Allocate in steps and keep a reserve for the host, because several containers may fill up at once.
step=$((256 << 20)) for_host=$((1 << 30))

mib() { echo "$(($1 >> 20)) MiB"; }
meminfo() { awk -v key="$1:" '$1 == key { printf "%.0f\n", $2 * 1024 }' "$root/proc/meminfo"; }

# The initial PID namespace has a fixed inode number. Any other namespace means a container, where
# /proc/meminfo describes the host.
group='' total=$(meminfo MemTotal) limited=yes
if [ "$(readlink /proc/self/ns/pid)" != 'pid:[4026531836]' ]; then
  if [ -e "$root/sys/fs/cgroup/cgroup.controllers" ]; then
    group=$root/sys/fs/cgroup used=memory.current limit=memory.max sum=''
  else
    group=$root/sys/fs/cgroup/memory used=memory.usage_in_bytes limit=memory.limit_in_bytes sum=total_
  fi
  limit=$(cat "$group/$limit" 2> /dev/null || echo max)
  # Without a limit, cgroup v1 shows a huge number.
  if [ "$limit" = max ] || [ "$limit" -ge "$total" ]; then limited=no; else total=$limit; fi
fi

# Like MemAvailable, this includes the page cache, which the kernel drops when programs need memory.
available() {
  if [ -z "$group" ]; then
    meminfo MemAvailable
  else
    awk -v total="$total" -v file="^$sum(in)?active_file\$" '
      NF == 1 { used = $1 }
      $1 ~ file || $1 == "slab_reclaimable" { cache += $2 }
      END { printf "%.0f\n", total - used + cache }' "$group/$used" "$group/memory.stat"
  fi
}
release() {
  # Deleting the file frees the memory, even if a pod still has the ramfs mounted.
  rm -f "$file"
  if mountpoint -q "$place"; then umount --lazy "$place"; fi
  if [ -e "$place" ]; then rmdir "$place"; fi
}
give_up() {
  release
  refuse "$1"
}

case $verb in
fill)
  looking
  if [ "$limited" = no ]; then
    refuse "refusing to exhaust the host's memory: this container has no memory limit of its own"
  fi
  if [ -e "$place" ]; then refuse "$place already exists"; fi
  before=$(available) now=$before filled=0
  if [ "$before" -le "$((leave + tolerance))" ]; then
    refuse "only $(mib "$before") are available, so there is nothing to allocate"
  fi
  changing
  mkdir -p "$place"
  mount -t ramfs quorate "$place" || give_up "cannot mount a ramfs"
  while [ "$now" -gt "$((leave + tolerance))" ]; do
    size=$((now - leave))
    if [ -n "$group" ] && [ "$(meminfo MemAvailable)" -lt "$((size + for_host))" ]; then
      give_up "refusing to exhaust the host's memory: the host has only $(mib "$(meminfo MemAvailable)") left, and the fault needs $(mib "$size")"
    fi
    if [ "$size" -gt "$step" ]; then size=$step; fi
    if [ "$((filled + size))" -gt "$total" ]; then
      give_up "$(mib "$now") are still available after $(mib "$filled") were allocated"
    fi
    head -c "$size" /dev/zero >> "$file" || give_up "cannot allocate more than $(mib "$filled")"
    filled=$((filled + size))
    now=$(available)
  done
  echo "available memory went from $(mib "$before") to $(mib "$now") of $(mib "$total")"
  ;;
free)
  held=$(stat --format %s "$file" 2> /dev/null || echo 0)
  release
  if [ "$held" = 0 ]; then
    gone "the machine was rebooted, or the memory was never allocated"
  fi
  echo "freed $(mib "$held"); $(mib "$(available)") are available again"
  ;;
esac
