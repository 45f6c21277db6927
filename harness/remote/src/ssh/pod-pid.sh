#!/usr/bin/env bash
# Every script on a machine has these functions. They ignore the names of processes, which anybody can choose, and they do not ask the
# container runtime, which may be stopped. kubelet has a directory NAMESPACE_POD_UID with the logs of each pod. Only tests set FAKE_ROOT.

# Prints the main process of the container NAME in the static pod kube-system/NAME, or nothing if it does not run: static_pod_pid NAME
static_pod_pid() {
  local name=$1 host=${HOSTNAME%%.*} logs pod uid
  # kubelet appends the name of the node to that of a static pod.
  for logs in "${FAKE_ROOT-}/var/log/pods/kube-system_$name-"*; do
    uid=${logs##*_} pod=${logs%_*}
    # The API server gives all other pods an id with hyphens.
    [[ $uid =~ ^[0-9a-f]+$ ]] || continue
    # Another static pod, such as etcd-events.
    [[ ${pod##*_} != "$name"-*-"${host,,}"?(.*) ]] || continue
    quorate_processes "$uid" "containers/$name/"
  done | quorate_oldest
}

# Prints the oldest process in the pods whose names begin with NAME, and fails if there is none: pod_pid [NAMESPACE/]NAME
# The status is 2 if a pod waits for its containers: it keeps its network, so nobody can tell that a fault in it has ended.
pod_pid() {
  local name=$1 pods pid
  [[ $name == */* ]] || name=default/$name
  pods=("${FAKE_ROOT-}/var/log/pods/${name/\//_}"*)
  pid=$(for pod in "${pods[@]##*_}"; do quorate_processes "$pod" containers/; done | quorate_oldest)
  if [ -n "$pid" ]; then
    echo "$pid"
  elif [ -n "$(for pod in "${pods[@]##*_}"; do quorate_processes "$pod"; done)" ]; then
    echo "the pod $name… waits for its containers" >&2
    return 2
  else
    echo "no pod $name… runs on this machine" >&2
    return 1
  fi
}

# Prints the start time and the id of each process in a pod: quorate_processes UID [containers/[NAME/]]
# The second argument leaves out the sandbox and other containers, but also any process in a chroot.
quorate_processes() {
  local uid=$1 directory=${2-} group process stat fields
  # With both cgroup drivers and versions, the control groups of a pod have its id in their path. systemd writes underscores.
  # CRI-O puts its monitor there too.
  grep -lsP "pod${uid//-/[-_]}(/|\.slice)(?!.*conmon)" "${FAKE_ROOT-}"/proc/[0-9]*/cgroup | while read -r group; do
    process=${group%/cgroup}
    # kubelet mounts a file from this directory for the termination message. That tells a container from others in its pod.
    [ -z "$directory" ] || grep -qsF "/$uid/$directory" "$process/mountinfo" || continue
    stat=$(cat "$process/stat" 2> /dev/null) || continue
    read -r -a fields <<< "${stat##*) }"
    echo "${fields[19]} ${process##*/}"
  done || true
}

# The oldest process is the main one. Probes and `kubectl exec` start others.
quorate_oldest() { sort -n -k 1,1 -k 2,2 | sed -n '1s/.* //p'; }

# The user's scripts run in shells of their own.
export -f static_pod_pid pod_pid quorate_processes quorate_oldest
