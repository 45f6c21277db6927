#!/usr/bin/env bash
# Stops, kills, starts or restarts a static pod, or edits its manifest with sed. Usage:
#   static-pod.sh stop|kill|start|restart NAME MANIFESTS
#   static-pod.sh change NAME MANIFESTS SED_ARGUMENT...
# `stop` and `change` save the original manifest, and `start` restores it.
verb=$1 name=$2 manifests=$3
shift 3
manifest=$manifests/$name.yaml
original=/etc/kubernetes/quorate-stopped/$name.yaml
mark="# Changed by Quorate for a test. The original is $original"

pid() { static_pod_pid "$name"; }
# Starting has a long timeout. Since Kubernetes 1.33, kubelet uses only its own master's API server.
# While that server or its etcd is down, each of kubelet's requests blocks for 34 s before it starts
# the pod.
await() { # gone PID | there
  local seconds=80
  [ "$1" = gone ] || seconds=270
  local end=$((SECONDS + seconds))
  while [ "$SECONDS" -lt "$end" ]; do
    case $1 in
    gone) kill -0 "$2" 2>/dev/null || return 0 ;;
    there) [ -z "$(pid)" ] || return 0 ;;
    esac
    sleep 0.1
  done
  echo "timed out after $seconds s waiting for $name ($*)" >&2
  return 1
}
# Sets `before` to the pod's PID. Waits first, because kubelet may be in a restart back-off.
running() {
  [ -n "$(pid)" ] || await there || true
  before=$(pid)
  [ -n "$before" ] || refuse "the static pod $name is not running on this machine, so $verb would have no effect"
}
can_set_aside() {
  # Never overwrite the only copy of the original.
  if [ -e "$original" ]; then
    refuse "$original is left over from an earlier fault: compare it with $manifest, and remove it"
  fi
  [ -e "$manifest" ] || refuse "$manifest does not exist"
}
set_aside() {
  can_set_aside
  mkdir -p "$(dirname "$original")"
  mv "$manifest" "$original"
  await gone "$before"
}
put_back() {
  mv "$original" "$manifest"
  await there
}
is_changed() { [ -e "$original" ] && [ -e "$manifest" ] && [ "$(tail -n 1 "$manifest")" = "$mark" ]; }
remove_changed() {
  before=$(pid)
  rm "$manifest"
  [ -z "$before" ] || await gone "$before"
}

case $verb in
stop)
  running
  set_aside
  [ -z "$(pid)" ] || fail "$name is still running (pid $(pid))"
  echo "stopped $name (pid $before) by moving its manifest away"
  ;;
kill)
  running
  kill -KILL "$before"
  await gone "$before"
  echo "killed $name (pid $before)"
  ;;
start)
  if is_changed; then
    remove_changed
  elif [ -e "$manifest" ]; then
    # Never overwrite a manifest that was put there while the fault was active.
    if [ -e "$original" ] && cmp --silent "$original" "$manifest"; then rm "$original"; fi
    await there
    gone "$manifest was put back"
  fi
  put_back
  echo "started $name (pid $(pid)) by moving its manifest back"
  ;;
restart)
  running
  can_set_aside
  # A restart is not tracked as an active fault, so restore the manifest here on failure.
  trap '[ -e "$manifest" ] || mv "$original" "$manifest"' EXIT
  set_aside
  put_back
  echo "restarted $name (pid $before before, pid $(pid) now)"
  ;;
change)
  if is_changed; then
    remove_changed
  elif [ -e "$manifest" ] || [ ! -e "$original" ]; then
    running
    set_aside
  fi
  { sed "$@" "$original" && echo "$mark"; } > "$original.new"
  mv "$original.new" "$manifest"
  await there
  echo "started $name (pid $(pid)) with a changed manifest"
  ;;
esac
