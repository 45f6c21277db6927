#!/usr/bin/env bash
# Prints what does not run on this machine, with its last errors: kubelet or the first such part of the control plane, and other
# containers that keep crashing. Each gets a paragraph. Its first line is `NAME POD ENDED STARTED RESTARTS`, with `-` for what is unknown
# and for the pods of the control plane.
# Tests set ROOT: crashed.sh [ROOT]
set -euo pipefail
root=${1-}
now=$(date --utc +%FT%TZ)
# Each of them needs the ones before it.
control_plane=(etcd kube-apiserver kube-controller-manager kube-scheduler)
# A container that has run for this many seconds has recovered.
recovered=60
# kubelet waits at most five minutes before it starts a container again. One that ended earlier is no longer wanted.
abandoned=360

# Prints the panic or the fatal error of a Go program, or else the last lines with errors, or else the last lines: a usage message or a stack trace may
# follow the error.
errors() {
  local text
  text=$(grep --text '[^[:space:]]' | cut --characters -400 || true)
  grep -E '^(panic|fatal error): |"level":"fatal"' <<< "$text" | tail -n 1 ||
    grep -v '"level":"info"' <<< "$text" |
    grep -iE 'error|fail|fatal|panic|invalid|unknown|unable|cannot|not (defined|found)|no such|refused|denied' | tail -n 5 ||
    tail -n 5 <<< "$text"
}

kubelet() { journalctl --quiet --no-pager --output cat --lines 5000 _SYSTEMD_UNIT=kubelet.service; }

# Prints how many seconds ago a time was: age TIME
age() { echo $(($(date --date "$now" +%s) - $(date --date "$1" +%s))); }

# Reads the attempts to run one container, newest first, and prints the last one that ended. Prints nothing if the container has recovered.
last_crash() {
  local attempts running_since
  attempts=$(cat)
  running_since=$(jq --raw-output '.[0] | select(.state == "CONTAINER_RUNNING") | .createdAt' <<< "$attempts")
  if [ -n "$running_since" ] && [ "$(age "$running_since")" -ge "$recovered" ]; then return; fi
  # A container that keeps crashing may run for a moment.
  jq 'select(.[0].state != "CONTAINER_RUNNING" or .[0].metadata.attempt >= 2)
    | first(.[] | select(.state == "CONTAINER_EXITED" and .finishedAt))' <<< "$attempts"
}

# Prints the paragraph about a container that has ended: describe CONTAINER POD
describe() {
  jq --raw-output --arg pod "$2" '.metadata as {$name, $attempt} | "\($name) \($pod) \(.finishedAt) \(.createdAt) \($attempt)",
    "\($name)\(if $pod == "-" then "" else " in pod \($pod)" end) exited with \(.exitCode // 0) after \($attempt) restarts:"' <<< "$1"
  # Only a container that could not be started has a message. kubelet may just have removed the container.
  {
    jq --exit-status --raw-output '.message // "" | select(. != "")' <<< "$1" ||
      crictl logs --tail 2000 "$(jq --raw-output .id <<< "$1")" 2>&1 || true
  } | errors
  echo
}

# Until kubeadm has configured kubelet, it is normal that kubelet does not run.
if [ -e "$root/var/lib/kubelet/config.yaml" ] && [ "$(systemctl show --property NRestarts --value kubelet)" -gt 1 ] &&
  [ "$(ps -o etimes= -C kubelet || echo 0)" -lt 30 ]; then
  echo "kubelet - $now - -"
  echo "kubelet keeps stopping:"
  # Each attempt ends with the same error.
  kubelet | errors | tail -n 1
  exit
fi

# See docs/explanation/findings.md.
if [ -n "$(find "$root/var/lib/cni/results" -type f -empty 2> /dev/null)" ]; then
  echo "containerd - $now - -"
  echo "containerd cannot restart the pods that started just before a power cut:"
  echo "their files in /var/lib/cni/results are empty (containerd#8197). Delete these, or wait 40 s before the power cut"
  echo
fi

# Other distributions may lack the tools, and a fault may have stopped the container runtime.
type crictl jq > /dev/null 2>&1 || exit 0
# Without one, as on a balancer, crictl would wait for ten seconds.
ps -C containerd,crio > /dev/null || exit 0
# kubelet removes a container as soon as its successor has crashed. If one goes while we look, list them again to find the successor.
for look in 1 2 3; do
  ids=$(crictl ps --all --quiet 2> /dev/null) || exit 0
  # Newer versions of crictl print a list.
  containers=$(xargs --no-run-if-empty crictl inspect <<< "$ids" | jq --slurp 'flatten | map(.status)') &&
    [ "$(jq length <<< "$containers")" -eq "$(wc --words <<< "$ids")" ] && break
  # An incomplete list would blame the containers that it lacks.
  [ "$look" -lt 3 ] || exit 0
done

for name in "${control_plane[@]}"; do
  [ -e "$root/etc/kubernetes/manifests/$name.yaml" ] || continue
  attempts=$(jq --arg name "$name" \
    'map(select(.metadata.name == $name and .labels["io.kubernetes.pod.namespace"] == "kube-system"))' <<< "$containers")
  if [ "$attempts" = '[]' ]; then
    echo "$name - $now - -"
    echo "$name does not start:"
    kubelet | { grep "Error syncing pod.*$name" || true; } | tail -n 1 | cut --characters -800
    echo
    break
  fi
  crash=$(last_crash <<< "$attempts")
  if [ -n "$crash" ]; then
    describe "$crash" -
    break
  fi
done

# The other containers that were started again. It is normal that those of jobs and init containers end with 0.
restarted=$(jq --compact-output --arg control_plane "${control_plane[*]}" '
  map(select(.labels["io.kubernetes.pod.namespace"] != "kube-system" or (.metadata.name | IN($control_plane | splits(" ")) | not)))
  | group_by([.labels["io.kubernetes.pod.uid"], .metadata.name])[] | sort_by(-.metadata.attempt)
  | select(.[0].metadata.attempt > 0)' <<< "$containers")
while read -r attempts; do
  crash=$(last_crash <<< "$attempts" | jq 'select((.exitCode // 0) != 0)')
  if [ -n "$crash" ] && [ "$(age "$(jq --raw-output .finishedAt <<< "$crash")")" -lt "$abandoned" ]; then
    describe "$crash" "$(jq --raw-output '.labels["io.kubernetes.pod.name"]' <<< "$crash")"
  fi
done <<< "$restarted"
