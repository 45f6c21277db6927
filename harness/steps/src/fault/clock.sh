#!/usr/bin/env bash
# Skews the machine's clock, or corrects it.
# Usage: clock.sh skew MILLISECONDS | restore
verb=$1
state=${RUNTIME_DIRECTORY:-/run/quorate}/clock
time_services='chrony chronyd ntp ntpd systemd-timesyncd vboxadd-service qemu-guest-agent'

centiseconds_up() {
  local up
  read -r up _ < /proc/uptime
  echo "$((10#${up/./}))"
}
# Prints the offset between the clock and the uptime in milliseconds. Setting the clock does not
# change the uptime. Retries until both readings are at most 0.4 s apart, which matters on a busy
# machine.
ahead() {
  local up now
  while :; do
    up=$(centiseconds_up) now=$(date +%s%3N)
    (($(centiseconds_up) - up > 40)) || break
  done
  echo "$((now - up * 10))"
}
# Uses a relative time, so that no time is lost between reading and setting the clock.
shift_clock() { TZ=UTC date --set "$(awk -v by="$1" 'BEGIN { printf "%+.3f seconds", by / 1000 }')" > /dev/null; }
# check BY BEFORE: fails unless the clock has moved by BY since BEFORE. Allows one second for the errors of both readings.
check() {
  local off=$(($(ahead) - $2 - $1))
  if [ "${off#-}" -gt 1000 ]; then fail "the clock is off by $off ms after it was set"; fi
}

case $verb in
skew)
  by=$2
  if [ -e "$state" ]; then refuse "the clock is already skewed"; fi
  stopped=''
  for unit in $time_services; do
    if systemctl is-active --quiet "$unit"; then
      systemctl stop "$unit"
      stopped="$stopped $unit"
    fi
  done
  before=$(ahead)
  mkdir -p "$(dirname "$state")"
  # Lets `restore` undo the fault if this script is killed.
  echo "$by $((before + by))$stopped" > "$state"
  shift_clock "$by"
  check "$by" "$before"
  echo "$by $(ahead)$stopped" > "$state"
  echo "moved the clock by $by ms to $(date --utc --iso-8601=seconds); stopped:${stopped:- nothing}"
  ;;
restore)
  [ -e "$state" ] || gone "the machine was rebooted, or its clock was never skewed"
  read -r by was stopped < "$state"
  rm "$state"
  now=$(ahead)
  held=$((now - was))
  if [ "${held#-}" -le 1000 ]; then shift_clock "$((-by))"; fi
  for unit in $stopped; do systemctl start "$unit"; done
  if [ "${held#-}" -gt 1000 ]; then
    gone "the clock was changed externally by $held ms"
  fi
  echo "corrected the clock to $(date --utc --iso-8601=seconds); started: ${stopped:-nothing}"
  ;;
esac
