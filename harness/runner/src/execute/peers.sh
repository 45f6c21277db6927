#!/usr/bin/env bash
# Waits until no connection between etcd members is waiting to retransmit. During a partition, TCP waits longer after each retry,
# and etcd 3.5 and newer keeps such connections open. Until the next retry, the members cannot reach each other, which goes
# unnoticed until they have to elect a leader.
set -euo pipefail
end=$((SECONDS + 100))
while [ "$SECONDS" -lt "$end" ]; do
  all=$(ss -Htno state established '( sport = :2380 or dport = :2380 )')
  found=$(grep -E 'timer:\(on,[^,]*,[1-9]' <<< "$all" || true)
  if [ -z "$found" ]; then exit 0; fi
  sleep 0.2
done
echo "connections still waiting to retransmit after 100 s:" >&2
echo "$found" >&2
exit 1
