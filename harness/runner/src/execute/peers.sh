#!/usr/bin/env bash
# Waits until no connection between etcd members is in retransmission backoff. The backoff grows
# during a partition, and etcd 3.5 and newer keeps such connections open. The members cannot
# communicate until the next retry, which goes unnoticed until they have to elect a leader.
#
# With `--or-reachable`, a stuck connection is accepted if its peer accepts a new connection,
# because the next retry will then succeed.
set -euo pipefail
mode=${1-}

# Reads connections from stdin, and succeeds if every peer accepts a new connection.
are_reachable() {
  awk '{ sub(/:[0-9]+$/, "", $4); gsub(/[][]/, "", $4); print $4 }' | sort --unique | while read -r peer; do
    timeout 1 bash -c ": <> /dev/tcp/$peer/2380" 2> /dev/null || exit 1
  done
}

end=$((SECONDS + 100))
while [ "$SECONDS" -lt "$end" ]; do
  all=$(ss -Htno state established '( sport = :2380 or dport = :2380 )')
  found=$(grep -E 'timer:\(on,[^,]*,[1-9]' <<< "$all" || true)
  if [ -z "$found" ]; then exit 0; fi
  if [ "$mode" = --or-reachable ] && are_reachable <<< "$found"; then exit 0; fi
  sleep 0.2
done
echo "connections still waiting to retransmit after 100 s:" >&2
echo "$found" >&2
exit 1
