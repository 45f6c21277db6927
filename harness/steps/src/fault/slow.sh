#!/usr/bin/env bash
# Throttles, delays or drops this machine's traffic to the private network. Usage:
#   slow.sh add ADDRESS RATE_IN_BITS|- DELAY_IN_MS|- LOSS_IN_PERCENT|- PEER...
#   slow.sh remove ADDRESS
# A rate alone needs only the kernel's token bucket filter (tbf). Delay and loss need netem.
verb=$1 address=$2
[ "$verb" = remove ] || looking
# in-pods.sh runs this script in each pod's network namespace, with a separate state file.
state=${SLOW_STATE:-/run/quorate/slow}
interface=$(interface_of "$address")

shaped() { tc qdisc show dev "$interface" | awk '/ root / && ($2 == "tbf" || $2 == "netem")'; }
# Prints the average round-trip time in milliseconds and the address of the first responding peer.
measure() {
  local peer times
  for peer in "$@"; do
    times=$(ping -n -q -c 3 -i 0.2 -W "$((2 + ${delay/-/0} / 1000))" "$peer" | awk -F / '/^rtt/ { print $5 }' || true)
    [ -n "$times" ] || continue
    echo "$times $peer"
    return
  done
  fail "cannot measure the network: no machine answers on the private network"
}

case $verb in
add)
  rate=$3 delay=$4 loss=$5
  shift 5
  if [ -n "$(shaped)" ]; then refuse "$interface already has traffic shaping: $(shaped)"; fi
  before=$(measure "$@")
  read -r time_before _ <<< "$before"
  changing
  # Mark the qdisc as Quorate's first, so that an interrupted injection can be reverted.
  mkdir -p "$(dirname "$state")"
  echo incomplete > "$state"
  if [ "$delay$loss" = -- ]; then
    # Allow bursts of 10 ms, but at least a few packets.
    burst=$((rate / 800))
    if [ "$burst" -lt 16384 ]; then burst=16384; fi
    tc qdisc add dev "$interface" root tbf rate "${rate}bit" burst "${burst}b" latency 400ms
  else
    options=()
    if [ "$delay" != - ]; then options+=(delay "${delay}ms"); fi
    if [ "$loss" != - ]; then options+=(loss "$loss%"); fi
    # By default, netem drops packets once 1000 are queued.
    if [ "$rate" != - ]; then options+=(rate "${rate}bit"); else options+=(limit 100000); fi
    tc qdisc add dev "$interface" root netem "${options[@]}"
  fi
  shaped > "$state"
  [ -s "$state" ] || fail "$interface still has no traffic shaping"
  if ! after=$(measure "$@"); then
    # All three pings may be lost to random loss, or to a queue that other traffic has filled.
    held=$(tc -statistics qdisc show dev "$interface" | awk '$1 == "Sent" { sum += $7 } $1 == "backlog" { sum += $3 } END { print sum + 0 }')
    if [ "$rate$loss" = -- ] || [ "$held" = 0 ]; then exit 1; fi
    echo "$(cat "$state"): dropped or queued $held packets, and no ping was answered"
    exit
  fi
  read -r time peer <<< "$after"
  # Check the packet counter only. Measuring the rate would saturate the link and disturb the
  # clients.
  sent=$(tc -statistics qdisc show dev "$interface" | awk '$1 == "Sent" && !seen++ { print $4 }')
  [ "${sent:-0}" -gt 0 ] || fail "the packets to $peer bypass the traffic shaping of $interface"
  if [ "$delay" != - ] && [ "${time%.*}" -lt "$((delay * 9 / 10))" ]; then
    fail "$peer answered within $time ms, but the delay is $delay ms"
  fi
  echo "$(cat "$state"): shaped $sent packets; $peer answered within $time ms ($time_before before)"
  ;;
remove)
  now=$(shaped) was=$(cat "$state" 2> /dev/null || true)
  # Never remove a qdisc that Quorate did not add.
  if [ -n "$now" ] && { [ "$now" = "$was" ] || [ "$was" = incomplete ]; }; then tc qdisc del dev "$interface" root; fi
  rm -f "$state"
  [ -n "$now" ] || gone "the traffic shaping of $interface was removed"
  if [ "$now" != "$was" ]; then
    [ -z "$(shaped)" ] || partly_gone "the traffic shaping of $interface was changed"
    gone "the traffic shaping of $interface was incomplete"
  fi
  [ -z "$(shaped)" ] || fail "$interface still has traffic shaping: $(shaped)"
  echo "removed the traffic shaping from $interface"
  ;;
esac
