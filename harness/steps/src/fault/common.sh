#!/usr/bin/env bash
# Functions for the scripts of faults. This text comes before each of them.
set -euo pipefail

# The fault cannot be injected, and nothing was changed.
refuse() {
  echo "$1" >&2
  exit 4
}
# Between `looking` and `changing`, every error is a refusal, so that Quorate reverts nothing.
looking() { trap '[ "$?" = 0 ] || exit 4' EXIT; }
changing() { trap - EXIT; }
# Something else had ended the fault before it was reverted. Now the machine is as it was.
gone() {
  echo "the fault did not last: $1" >&2
  exit 3
}
# The same, but a part of the fault was still active.
partly_gone() {
  echo "the fault did not last: $1" >&2
  exit 6
}
# The machine is as it was, but nobody knows whether the fault was still active.
unverified() {
  echo "cannot check that the fault has lasted: $1" >&2
  exit 7
}
fail() {
  echo "$1" >&2
  exit 1
}

# Reports a result of a revert, which `RevertResults` in inject.rs reads. All other output is only for people.
result() { echo "@result $1=$2"; } # KEY VALUE

interface_of() { # ADDRESS
  local interface
  interface=$(ip -o -4 address show to "$1" | awk '{ print $2; exit }')
  [ -n "$interface" ] || fail "no interface has the address $1"
  echo "$interface"
}

# Prints the value of an option of etcd, even if static-pod.sh has moved its manifest: etcd_option MANIFESTS OPTION
etcd_option() {
  local manifest value
  for manifest in "$1/etcd.yaml" /etc/kubernetes/quorate-stopped/etcd.yaml; do
    [ -e "$manifest" ] || continue
    value=$(sed -n "s|^ *- --$2=||p" "$manifest")
    [ -n "$value" ] || fail "$manifest does not set --$2"
    echo "$value"
    return
  done
  fail "$1/etcd.yaml does not exist"
}

# Prints the directories of the volumes that Quorate has created for these pods, and fails if one of them has none: volumes_of UID...
volumes_of() {
  local pod mounted directory found
  for pod; do
    found=no
    for mounted in "/var/lib/kubelet/pods/$pod/volumes/kubernetes.io~local-volume"/*; do
      directory=$(readlink "/disks/${mounted##*/}") || continue
      found=yes
      echo "$directory"
    done
    [ "$found" = yes ] || fail "one of the pods has no volume of the storage class \`standard\`"
  done | sort --unique
}
