#!/usr/bin/env bash
# Sends HTTP requests from a pod on this machine: reach.sh OWN-ADDRESS PORT ADDRESS...
# Prints one line for each address: the address, and the error if there was one.
set -euo pipefail
own=$1 port=$2
shift 2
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
  echo "no process here has the address $own" >&2
  exit 1
fi
for address in "$@"; do
  {
    error=$(nsenter --net="$namespace" \
      curl --silent --show-error --fail --noproxy '*' --max-time 2 --output /dev/null "http://$address:$port/" 2>&1) ||
      error=${error:-no answer}
    printf '%s %s\n' "$address" "$error"
  } &
done
wait
