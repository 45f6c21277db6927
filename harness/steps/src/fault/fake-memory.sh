#!/usr/bin/env bash
# Replaces programs in the test of stress-memory.sh, which follows this text. The files of the machine are in the directory $FAKE_ROOT. What
# `head` writes counts as used memory, unless there is a file `uncounted`.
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
