#!/usr/bin/env bash
# Prints the main process of the container NAME in the static pod kube-system/NAME, or nothing if it does not run: static_pod_pid NAME
# Every script on a machine has this function. It ignores the names of processes, which anybody can choose, and it does not ask the
# container runtime, which may be stopped.
static_pod_pid() {
  local name=$1 root=${FAKE_ROOT-} # only tests set this
  local host=${HOSTNAME%%.*} logs pod uid group process stat fields
  # kubelet has a folder NAMESPACE_POD_UID for each pod, and appends the name of the node to that of a static pod.
  for logs in "$root/var/log/pods/kube-system_$name-"*; do
    uid=${logs##*_} pod=${logs%_*}
    # The API server gives all other pods an id with hyphens.
    [[ $uid =~ ^[0-9a-f]+$ ]] || continue
    # Another static pod, such as etcd-events.
    [[ ${pod##*_} != "$name"-*-"${host,,}"?(.*) ]] || continue
    # With both cgroup drivers and versions, the control groups of a pod have its id in their path.
    grep -lsE "pod$uid(/|\.slice)" "$root"/proc/[0-9]*/cgroup | while read -r group; do
      process=${group%/cgroup}
      # kubelet mounts a file from this folder for the termination message. That tells a container from others in its pod.
      grep -qsF "/$uid/containers/$name/" "$process/mountinfo" || continue
      stat=$(cat "$process/stat" 2> /dev/null) || continue
      read -r -a fields <<< "${stat##*) }"
      echo "${fields[19]} ${process##*/}"
    done || true
    # The oldest process is the main one. Probes and `kubectl exec` start others.
  done | sort -n -k 1,1 -k 2,2 | sed -n '1s/.* //p'
}
