#!/usr/bin/env bash
# Stops, kills, starts or restarts a static pod, or changes its manifest with sed, and prints the proof:
#   static-pod.sh stop|kill|start|restart NAME MANIFESTS
#   static-pod.sh change NAME MANIFESTS SED_ARGUMENT...
# `stop` and `change` keep the original manifest, and `start` puts it back.
verb=$1 name=$2 manifests=$3
shift 3
manifest=$manifests/$name.yaml
original=/etc/kubernetes/quorate-stopped/$name.yaml
mark="# Changed by Quorate for a test. The original is $original"

pid() { static_pod_pid "$name"; }
# From Kubernetes 1.33 on, kubelet uses only the API server of its own master. If that or its etcd is down, kubelet waits for an
# answer for 34 s at a time before it starts them.
await() { # gone PID | there
  local patience=80
  [ "$1" = gone ] || patience=270
  local end=$((SECONDS + patience))
  while [ "$SECONDS" -lt "$end" ]; do
    case $1 in
    gone) kill -0 "$2" 2>/dev/null || return 0 ;;
    there) [ -z "$(pid)" ] || return 0 ;;
    esac
    sleep 0.1
  done
  echo "timed out after $patience s waiting for $name ($*)" >&2
  return 1
}
# If the process stopped earlier, kubelet may wait before it restarts it.
running() {
  [ -n "$(pid)" ] || await there || true
  before=$(pid)
  [ -n "$before" ] || refuse "the static pod $name is not running here, so $verb would do nothing"
}
can_set_aside() {
  # Never overwrite the only copy of the original.
  if [ -e "$original" ]; then
    refuse "$original is left from an earlier fault: compare it with $manifest, and remove it"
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
    # Never overwrite what somebody else has put there.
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
  # Nothing else would put it back.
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
