#!/usr/bin/env bash
# Skews a machine's clock or corrects it again, and prints the proof: clock.sh skew MILLISECONDS | right
verb=$1
state=${RUNTIME_DIRECTORY:-/run/quorate}/clock
keepers='chrony chronyd ntp ntpd systemd-timesyncd vboxadd-service qemu-guest-agent'

centiseconds_up() {
  local up
  read -r up _ < /proc/uptime
  echo "$((10#${up/./}))"
}
# How far the clock is ahead of the uptime, in milliseconds. Setting the clock does not change the uptime. On a busy machine, reading
# both can take long, so this tries until it takes at most 0.4 s.
ahead() {
  local up now
  while :; do
    up=$(centiseconds_up) now=$(date +%s%3N)
    (($(centiseconds_up) - up > 40)) || break
  done
  echo "$((now - up * 10))"
}
# The time is relative, so none is lost between reading the clock and setting it.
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
  for unit in $keepers; do
    if systemctl is-active --quiet "$unit"; then
      systemctl stop "$unit"
      stopped="$stopped $unit"
    fi
  done
  before=$(ahead)
  mkdir -p "$(dirname "$state")"
  # Lets `right` undo the fault if this script is killed.
  echo "$by $((before + by))$stopped" > "$state"
  shift_clock "$by"
  check "$by" "$before"
  echo "$by $(ahead)$stopped" > "$state"
  echo "moved the clock by $by ms to $(date --utc --iso-8601=seconds); stopped:${stopped:- nothing}"
  ;;
right)
  [ -e "$state" ] || gone "the machine was rebooted, or its clock was never skewed"
  read -r by was stopped < "$state"
  rm "$state"
  now=$(ahead)
  held=$((now - was))
  if [ "${held#-}" -le 1000 ]; then shift_clock "$((-by))"; fi
  for unit in $stopped; do systemctl start "$unit"; done
  if [ "${held#-}" -gt 1000 ]; then
    gone "something else moved the clock by $held ms"
  fi
  echo "corrected the clock to $(date --utc --iso-8601=seconds); started: ${stopped:-nothing}"
  ;;
esac
