#!/usr/bin/env bash
# Kills all processes of some containers, and prints their ids: kill-pod.sh CONTAINER...
pids=()
for container in "$@"; do
  # With every runtime, the control group of a container has its id. That of CRI-O's monitor has it too.
  mapfile -t found < <(grep -lsP "(?<!conmon-)$container" /proc/[0-9]*/cgroup | cut -d / -f 3)
  [ "${#found[@]}" -gt 0 ] || refuse "the container ${container:0:13} has just ended: wait until the pod is ready"
  pids+=("${found[@]}")
done
# The end of a container's first process ends the others, maybe before they get the signal.
kill -KILL "${pids[@]}" 2> /dev/null || true
for _ in $(seq 300); do
  # A killed process may stay as a zombie until its parent reads its exit status.
  states=$(ps -o stat= -p "${pids[*]}" || true)
  grep -q '^[^Z]' <<< "$states" || { echo "pid ${pids[*]}"; exit 0; }
  sleep 0.1
done
fail "one of the processes ${pids[*]} is still running after SIGKILL"
