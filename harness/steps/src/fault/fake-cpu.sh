#!/usr/bin/env bash
# Test stubs that are prepended to stress-cpu.sh. $FAKE_ROOT is the root directory of a machine with
# two CPUs. Workers are only entries in its /proc, with PIDs from 1. Each has used 500 ms of CPU
# time, or none if the file `starved` exists. They survive a stop if the file `stuck` exists.
nproc() { echo 2; }
getconf() { echo 100; }
sleep() { :; }
systemd-run() {
  local script=${*: -1} count pid ticks='40 10'
  read -r _ count _ < <(tail -n 1 "$script")
  if [ -e "$FAKE_ROOT/starved" ]; then ticks='0 0'; fi
  for ((pid = 1; pid <= count; pid++)); do
    mkdir -p "$FAKE_ROOT/proc/$pid"
    printf 'bash\0%s\0' "$script" > "$FAKE_ROOT/proc/$pid/cmdline"
    echo "$pid (bash) R 1 1 1 0 -1 0 0 0 0 0 $ticks 0 0" > "$FAKE_ROOT/proc/$pid/stat"
    echo "$pid" >> "$FAKE_ROOT/run/quorate/stress-cpu.pids"
  done
}
systemctl() { [ -e "$FAKE_ROOT/stuck" ] || rm -rf "${FAKE_ROOT:?}/proc"; }
