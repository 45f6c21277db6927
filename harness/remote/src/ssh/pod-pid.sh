#!/usr/bin/env bash
# Functions for finding pod processes, available to every script that runs on a machine.
#
# They use neither process names, which can be spoofed, nor the container runtime, which may be
# stopped. Instead, they start from the kubelet's log directories, named NAMESPACE_POD_UID. Only
# tests set FAKE_ROOT.

# Usage: static_pod_pid NAME
# Prints the PID of container NAME in static pod kube-system/NAME, or nothing if it is not running.
static_pod_pid() {
  local name=$1 host=${HOSTNAME%%.*} logs pod uid
  # The kubelet appends the node name to the name of a static pod.
  for logs in "${FAKE_ROOT-}/var/log/pods/kube-system_$name-"*; do
    uid=${logs##*_} pod=${logs%_*}
    # Skip regular pods, whose UIDs come from the API server and contain hyphens.
    [[ $uid =~ ^[0-9a-f]+$ ]] || continue
    # Skip other static pods with the same prefix, such as etcd-events.
    [[ ${pod##*_} != "$name"-*-"${host,,}"?(.*) ]] || continue
    quorate_processes "$uid" "containers/$name/"
  done | quorate_oldest
}

# Usage: pod_pid [NAMESPACE/]NAME
# Prints the oldest PID in the pods whose names start with NAME. Exits with 1 if there is no such
# pod. Exits with 2 if a pod has only its sandbox: its network namespace still exists, so a fault in
# it may still be active.
pod_pid() {
  local name=$1 pods pid
  [[ $name == */* ]] || name=default/$name
  pods=("${FAKE_ROOT-}/var/log/pods/${name/\//_}"*)
  pid=$(for pod in "${pods[@]##*_}"; do quorate_processes "$pod" containers/; done | quorate_oldest)
  if [ -n "$pid" ]; then
    echo "$pid"
  elif [ -n "$(for pod in "${pods[@]##*_}"; do quorate_processes "$pod"; done)" ]; then
    echo "pod $name… has no running containers" >&2
    return 2
  else
    echo "no pod matching $name… is running on this machine" >&2
    return 1
  fi
}

# Usage: quorate_processes UID [containers/[NAME/]]
# Prints the start time and PID of each process in a pod. The second argument excludes the sandbox
# and other containers, but also any process in a chroot.
quorate_processes() {
  local uid=$1 directory=${2-} group process stat fields
  # A pod's cgroup path contains its UID with every cgroup driver and version, although systemd
  # replaces hyphens with underscores. CRI-O's conmon shares the cgroup, and is excluded.
  grep -lsP "pod${uid//-/[-_]}(/|\.slice)(?!.*conmon)" "${FAKE_ROOT-}"/proc/[0-9]*/cgroup | while read -r group; do
    process=${group%/cgroup}
    # The termination log is mounted from this directory, which identifies the container.
    [ -z "$directory" ] || grep -qsF "/$uid/$directory" "$process/mountinfo" || continue
    stat=$(cat "$process/stat" 2> /dev/null) || continue
    read -r -a fields <<< "${stat##*) }"
    echo "${fields[19]} ${process##*/}"
  done || true
}

# The main process is the oldest. Probes and `kubectl exec` start newer ones.
quorate_oldest() { sort -n -k 1,1 -k 2,2 | sed -n '1s/.* //p'; }

# User scripts run in child shells.
export -f static_pod_pid pod_pid quorate_processes quorate_oldest
