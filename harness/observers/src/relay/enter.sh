#!/usr/bin/env bash
# Starts relay.pl with the network namespace and DNS settings of this machine or a pod. Usage:
#   enter.sh RELAY.PL machine RESOLV_CONF
#   enter.sh RELAY.PL observer
#   enter.sh RELAY.PL pod ADDRESS
set -euo pipefail
process=/proc/1 resolv_conf=''

fail() { echo "$1" >&2 && exit 1; }
# session.rs recognizes this exit status.
no_pod() { echo "$1" >&2 && exit 66; }

find_observer() {
  local file
  while read -r file; do
    process=${file%/environ}
    # Use the container's init process (PID 1 in its namespace), because its children may exit.
    if grep -qs '^NSpid:.*[[:space:]]1$' "$process/status" && exec 9< "$process/ns/net"; then return; fi
  done < <(grep -lsxz QUORATE_OBSERVER=1 /proc/[0-9]*/environ)
  no_pod 'no pod of the DaemonSet quorate-observer is running on this node'
}

# Only the pod's network namespace has the address as a local one. Holding the namespace open keeps
# it valid even if the process exits.
find_pod() {
  local file
  while read -r file; do
    if exec 9< "${file%/net/fib_trie}/ns/net"; then return; fi
  done < <(grep -lszE -- "-- ${1//./\\.}[[:space:]]+/32 host LOCAL" /proc/[0-9]*/net/fib_trie)
  no_pod "no pod on this node has the address $1"
}

for program in grep nsenter perl; do command -v "$program" > /dev/null || fail "the program $program is missing"; done
case $2 in
machine) resolv_conf=$3 && exec 9< /proc/self/ns/net ;;
pod) find_pod "$3" ;;
observer)
  find_observer
  # Resolve names as a pod in the `default` namespace would.
  resolv_conf=$(sed 's/^search [^. ]*\.svc\./search default.svc./' "$process/root/etc/resolv.conf") || no_pod 'the pod no longer exists'
  ;;
esac
relay=(nsenter --net=/proc/self/fd/9 perl -e "$1" "$process")
[ -n "$resolv_conf" ] || exec "${relay[@]}"
# shellcheck disable=SC2016 # the inner shell expands its own arguments
exec unshare --mount bash -c 'mount -n -t tmpfs none /etc && echo "$0" > /etc/resolv.conf && echo 127.0.0.1 localhost > /etc/hosts && exec "$@"' \
  "$resolv_conf" "${relay[@]}"
