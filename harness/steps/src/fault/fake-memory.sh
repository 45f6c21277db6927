#!/usr/bin/env bash
# Test stubs that are prepended to stress-memory.sh. $FAKE_ROOT is the machine's root directory.
# Data written by `head` counts as used memory, unless the file `uncounted` exists.
readlink() { cat "$FAKE_ROOT/namespace"; }
mount() { touch "$FAKE_ROOT/mounted"; }
mountpoint() { [ -e "$FAKE_ROOT/mounted" ]; }
umount() { rm "$FAKE_ROOT/mounted"; }
head() {
  local size=$2 file available
  echo zeros
  [ ! -e "$FAKE_ROOT/uncounted" ] || return 0
  for file in "$FAKE_ROOT"/sys/fs/cgroup/{memory.current,memory/memory.usage_in_bytes}; do
    [ ! -e "$file" ] || echo "$(($(cat "$file") + size))" > "$file"
  done
  available=$(awk '/^MemAvailable/ { print $2 }' "$FAKE_ROOT/proc/meminfo")
  sed -i "s/^MemAvailable:.*/MemAvailable: $((available - size / 1024)) kB/" "$FAKE_ROOT/proc/meminfo"
}
