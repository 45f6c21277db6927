#!/usr/bin/env bash
# Kills all processes in the containers of the given pods, and prints their PIDs.
# Usage: kill-pod.sh UID...

# Container IDs come from the names of kubelet's log symlinks, because the API may be out of date.
processes() { # UID
  find /var/log/containers -lname "*_$1/*" | grep -oP '[0-9a-f]{64}(?=\.log$)' | while read -r container; do
    # Every runtime puts the container ID in the cgroup path. Exclude CRI-O's monitor, conmon.
    grep -lsP "(?<!conmon-)$container" /proc/[0-9]*/cgroup | cut -d / -f 3 || true
  done
}

# After an earlier kill, kubelet needs a moment to start the containers again.
until mapfile -t pids < <(for uid; do processes "$uid" || true; done) && [ "${#pids[@]}" -gt 0 ]; do
  [ "$SECONDS" -lt 15 ] || refuse "no container of these pods is running: wait until one is ready"
  sleep 0.5
done
# Killing a container's init process ends the others, possibly before they get the signal.
kill -KILL "${pids[@]}" 2> /dev/null || true
for _ in $(seq 300); do
  # A killed process may stay as a zombie until its parent reads its exit status.
  states=$(ps -o stat= -p "${pids[*]}" || true)
  grep -q '^[^Z]' <<< "$states" || { echo "pid ${pids[*]}"; exit 0; }
  sleep 0.1
done
fail "one of the processes ${pids[*]} is still running after SIGKILL"
