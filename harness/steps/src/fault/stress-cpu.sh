#!/usr/bin/env bash
# Starts worker processes that keep the CPUs busy, or stops them.
# Usage: stress-cpu.sh start [WORKERS] | stop
#
# WORKERS defaults to the number of CPUs. Each worker is a shell loop, so nothing needs installing.
verb=$1
root=${FAKE_ROOT-} # only tests set this
unit=quorate-stress-cpu
program=$root/run/quorate/stress-cpu.sh
pids=$root/run/quorate/stress-cpu.pids
# How long to wait for the workers to start and to use CPU time, in seconds.
patience=20

# The main process of the unit. Records the PID of each worker.
run_workers() { # COUNT FILE
  local index
  for ((index = 0; index < $1; index++)); do
    while :; do :; done &
    echo "$!" >> "$2"
  done
  wait
}
# Prints the CPU time of each running worker in clock ticks, one per line.
worker_ticks() {
  local pid stat
  [ -e "$pids" ] || return 0
  while read -r pid; do
    # The command line is empty for a zombie, and different if the PID was reused.
    grep -qsF "$program" "$root/proc/$pid/cmdline" || continue
    read -r -a stat 2> /dev/null < "$root/proc/$pid/stat" || continue
    echo "$((stat[13] + stat[14]))" # utime + stime
  done < "$pids"
}
running_workers() { worker_ticks | wc -l; }
busy_workers() { worker_ticks | awk '$1 > 0 { count++ } END { print count + 0 }'; }
cpu_milliseconds() {
  worker_ticks | awk -v hz="$(getconf CLK_TCK)" '{ sum += $1 } END { printf "%.0f\n", sum * 1000 / hz }'
}

case $verb in
start)
  looking
  cpus=$(nproc)
  workers=${2:-$cpus}
  if [ -e "$program" ]; then refuse "$program already exists"; fi
  changing
  mkdir -p "$(dirname "$program")"
  { declare -f run_workers && printf 'run_workers %q %q\n' "$workers" "$pids"; } > "$program"
  systemd-run --quiet --collect --unit "$unit" bash "$program"
  # A worker's share of a CPU depends on the competing load, so require only that each one runs.
  for ((seconds = 1; ; seconds++)); do
    sleep 1
    busy=$(busy_workers)
    if [ "$busy" -eq "$workers" ]; then break; fi
    if [ "$seconds" -ge "$patience" ]; then
      fail "only $busy of $workers workers are using CPU time after $seconds s"
    fi
  done
  echo "the workers used $(cpu_milliseconds) ms of CPU time in about $seconds s (workers: $workers, CPUs: $cpus)"
  ;;
stop)
  [ -e "$program" ] || gone "the machine was rebooted, or the workers were never started"
  running=$(running_workers) used=$(cpu_milliseconds) started=0
  if [ -e "$pids" ]; then started=$(wc -l < "$pids"); fi
  # This fails if the unit has already ended.
  systemctl stop "$unit" 2> /dev/null || true
  left=$(running_workers)
  [ "$left" -eq 0 ] || fail "$left of $started workers are still running after $unit was stopped"
  rm -f "$pids" "$program"
  [ "$running" -gt 0 ] || gone "no worker was running"
  [ "$running" -ge "$started" ] || partly_gone "only $running of $started workers were running"
  echo "stopped the workers after $used ms of CPU time"
  ;;
esac
