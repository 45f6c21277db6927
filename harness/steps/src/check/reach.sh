#!/usr/bin/env bash
# Sends HTTP requests from a pod on this machine: reach.sh OWN-ADDRESS PORT ADDRESS...
# Prints one line for each request that was sent: the address, and the error if there was one. Fails if it cannot send any.
set -euo pipefail
own=$1 port=$2
shift 2
type nsenter curl > /dev/null
grep --quiet --perl-regexp . <<< 'works'
# Only the pod's own network namespace has this as a local address. The machine may have a route to it.
inside=$(grep -lszP -- "-- ${own//./\\.}\n\s+/32 host LOCAL" /proc/[0-9]*/net/fib_trie || true)
namespace=
for file in $inside; do
  # A process may end at any time, but an open namespace stays.
  if { exec 9< "${file%/net/fib_trie}/ns/net"; } 2> /dev/null; then
    namespace=/proc/self/fd/9
    break
  fi
done
if [ -z "$namespace" ]; then
  echo "no pod here has the address $own" >&2
  exit 1
fi
nsenter --net="$namespace" curl --version > /dev/null
for address in "$@"; do
  {
    status=0
    error=$(nsenter --net="$namespace" \
      curl --silent --show-error --fail --noproxy '*' --max-time 2 --output /dev/null "http://$address:$port/" 2>&1) || status=$?
    # Without a message, or with such a status, curl has not run to its end.
    if [ "$status" = 0 ] || [[ $status -lt 126 && -n $error ]]; then printf '%s %s\n' "$address" "$error"; fi
  } &
done
wait
