#!/usr/bin/env bash
# Manages a timer that reverts faults unless Quorate keeps renewing it. Usage:
#   lease.sh take SECONDS NAME SCRIPT ARGUMENT...   before the injection; SCRIPT reverts the fault
#   lease.sh renew
#   lease.sh end NAME                               after the revert
set -euo pipefail
verb=$1
shift
directory=/run/quorate/leases
unit=quorate-lease

case $verb in
take)
  seconds=$1 name=$2 script=$3
  shift 3
  mkdir -p "$directory"
  # File names start with a timestamp, so that the timer can revert the newest fault first.
  {
    declare -f static_pod_pid pod_pid quorate_processes quorate_oldest
    printf 'set --'
    printf ' %q' "$@"
    printf '\n%s\n' "$script"
  } > "$directory/$(date +%s%N) $name"
  if ! systemctl is-active --quiet "$unit.timer"; then
    # shellcheck disable=SC2016 # expands when the timer fires
    systemd-run --quiet --collect --unit "$unit" --on-active "$seconds" --timer-property AccuracySec=1s \
      bash -c 'ls -r "$0" | while read -r lease; do flock /run bash "$0/$lease" < /dev/null; rm -f "$0/$lease"; done' "$directory"
  fi
  ;;
renew) systemctl restart "$unit.timer" ;;
end)
  rm -f "$directory"/*" $1"
  if rmdir "$directory" 2> /dev/null; then systemctl stop "$unit.timer" 2> /dev/null || true; fi
  ;;
esac
