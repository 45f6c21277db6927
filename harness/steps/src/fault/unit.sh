#!/usr/bin/env bash
# Stops, kills, starts or restarts a systemd unit.
# Usage: unit.sh stop|kill|start|restart UNIT
verb=$1 unit=$2
show() { systemctl show --property "$1" --value "$unit"; }
describe() { echo "$(show ActiveState) (pid $(show MainPID))"; }

[ "$verb" = start ] || looking
# After an earlier kill, systemd waits before it starts the unit again.
while [[ $verb != start && $SECONDS -lt 30 && $(show ActiveState) == activating ]]; do sleep 0.2; done
before=$(describe) pid=$(show MainPID) invocation=$(show InvocationID)
case $verb-$before in
stop-active* | kill-active* | restart-active* | start-inactive* | start-failed* | start-deactivating*) ;;
start-*)
  [ "$(show SubState)" != auto-restart ] || partly_gone "unit $unit was started, but has exited again"
  gone "unit $unit is $before"
  ;;
*) refuse "unit $unit is $before, so $verb would have no effect" ;;
esac
if [ "$verb" = kill ] && [ "${pid:-0}" = 0 ]; then refuse "unit $unit has no process to kill"; fi
if [ "$verb" = stop ]; then
  # Stopping the unit would stop its dependents, but the revert would not start them again.
  for other in $(show RequiredBy) $(show BoundBy) $(show ConsistsOf); do
    if systemctl is-active --quiet "$other"; then
      refuse "stopping unit $unit would also stop $other"
    fi
  done
fi
changing
case $verb in
kill) systemctl kill --kill-who=all --signal=KILL "$unit" ;;
*) systemctl "$verb" "$unit" ;;
esac
for _ in $(seq 100); do
  case $verb-$(show ActiveState) in
  stop-inactive | stop-failed | start-active) done=yes ;;
  kill-*) if kill -0 "$pid" 2>/dev/null; then done=no; else done=yes; fi ;;
  restart-active) if [ "$(show InvocationID)" != "$invocation" ]; then done=yes; else done=no; fi ;;
  *) done=no ;;
  esac
  if [ "$done" = yes ]; then
    echo "unit $unit was $before and is now $(describe)"
    exit 0
  fi
  sleep 0.1
done
fail "unit $unit is $(describe) after $verb"
