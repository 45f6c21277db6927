#!/usr/bin/env bash
# Helper functions that are prepended to every fault script. tools.rs maps their exit codes to
# `FaultError` variants.
set -euo pipefail

# Exits because the fault cannot be injected. Call this only while the machine is unchanged.
refuse() {
  echo "$1" >&2
  exit 4
}
# Between `looking` and `changing`, every error counts as a refusal, so Quorate does not try to
# revert the fault.
looking() { trap '[ "$?" = 0 ] || exit 4' EXIT; }
changing() { trap - EXIT; }
# Exits from a revert because the fault had already ended. The machine is in its original state.
gone() {
  echo "the fault ended early: $1" >&2
  exit 3
}
# Like `gone`, but part of the fault was still active.
partly_gone() {
  echo "the fault ended early: $1" >&2
  exit 6
}
# Exits from a successful revert that could not determine whether the fault was still active.
unverified() {
  echo "cannot verify that the fault stayed active: $1" >&2
  exit 7
}
fail() {
  echo "$1" >&2
  exit 1
}

# Reports a machine-readable result of a revert, for `RevertResults` in inject.rs.
result() { echo "@result $1=$2"; } # KEY VALUE

interface_of() { # ADDRESS
  local interface
  interface=$(ip -o -4 address show to "$1" | awk '{ print $2; exit }')
  [ -n "$interface" ] || fail "no interface has the address $1"
  echo "$interface"
}

# etcd_option MANIFESTS OPTION
# Prints the value of an etcd flag, even if static-pod.sh has moved the manifest.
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

# volumes_of UID...
# Prints the directories of the pods' Quorate-provisioned volumes. Fails if a pod has none.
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
