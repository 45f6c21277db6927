#!/usr/bin/env bash
# Checks the accuracy of a run's timestamps against two independent sources: Docker's event stream,
# and a curl loop that polls the API through the load balancer every 50 ms. Prints each difference
# in milliseconds.
#
# Usage: stopwatch.sh QUORATE [OPTION...]
# Options are passed to `quorate run`.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")"

quorate=$1
shift
scratch=$(mktemp -d)
export QUORATE_STATE=$scratch/state
docker events --filter type=container --filter event=die --filter event=start \
  --format '{{.TimeNano}} {{.Action}} {{.Actor.Attributes.name}}' > "$scratch/docker" &
docker=$!
"$quorate" run fixtures/stopwatch.yaml --provider docker "$@" > "$scratch/output" 2>&1 &
run=$!
finish() {
  kill "$docker" 2> /dev/null || true
  # quorate removes its machines before it exits.
  if kill -INT "$run" 2> /dev/null; then wait "$run" || true; fi
  rm -rf "$scratch"
}
trap finish EXIT

events=''
until [[ -n $events ]] && grep -q '"kind":"span-started".*"step":1[,}]' "$events"; do
  kill -0 "$run" || { cat "$scratch/output" >&2; exit 1; }
  events=$(find "$QUORATE_STATE/runs" -name events.jsonl 2> /dev/null | head -n 1 || true)
  sleep 0.2
done
config=${events%/*}/credentials/kubeconfig
url=$(awk '/^ *server:/ { print $2; exit }' "$config")/healthz
while kill -0 "$run" 2> /dev/null; do
  sent=$(date +%s%N)
  answer=$(curl --silent --insecure --max-time 4 --noproxy '*' "$url" || true)
  printf '%s %s %s\n' "$sent" "$(date +%s%N)" "$([[ $answer == ok ]] && echo good || echo bad)" >> "$scratch/curl"
  sleep 0.05
done
wait "$run" || { tail -n 20 "$scratch/output" >&2; exit 1; }

moment() {
  jq -rs 'def ms: capture("(?<s>[^.Z]*)(\\.(?<f>[0-9]+))?Z")
    | (.s + "Z" | fromdate) * 1000 + (((.f // "") + "000")[0:3] | tonumber); '"$1" "$events"
}
# The wall-clock time at which the run started, in milliseconds.
zero=$(moment '.[0] | (.wall | ms) - .at * 1000')
difference() { awk -v name="$1" -v ours="$2" -v theirs="$3" -v zero="$zero" \
  'BEGIN { printf "%-46s %8.0f ms\n", name, zero + ours * 1000 - theirs / 1e6 }'; }
begun() { moment "[.[] | select(.kind == \"fault\" and .verb == \"$1\")][0] | ((.begun | ms) - $zero) / 1000"; }
state_since() {
  moment "[.[] | select(.kind == \"machine\" and .machine == \"master1\" and .state == \"$1\")][-1]
    | ((.since | ms) - $zero) / 1000"
}
docker_at() { awk -v action="$1" '$2 == action && $3 ~ /-master1$/ { at = $1 } END { print at }' "$scratch/docker"; }
died=$(awk '$2 == "die" && $3 ~ /-master1$/ { print $1; exit }' "$scratch/docker")
difference 'kill master1 begins, relative to docker die' "$(begun kill)" "$died"
difference 'master1 is off, relative to docker die' "$(state_since stopped)" "$died"
difference 'master1 is on, relative to docker start' "$(state_since running)" "$(docker_at start)"

# In this scenario requests fail immediately, so the outage runs from the first failed request to
# the next successful one.
# shellcheck disable=SC2016 # the variables are jq's
ours=$(moment '[.[] | select(.kind == "api-sample")] | [range(1; length) as $i | .[$i - 1:$i + 1]] as $pairs
  | [$pairs[] | select(.[0].ok and (.[1].ok | not)) | .[1] | .at - .["latency-ms"] / 1000] as $from
  | [$pairs[] | select((.[0].ok | not) and .[1].ok) | .[1].at] as $to
  | "\($from[0]) \($to[0])"')
theirs=$(awk '$3 == "bad" && !from { from = $1 } $3 == "good" && from && !to { to = $2 } END { print from, to }' "$scratch/curl")
read -r from to <<< "$ours"
read -r their_from their_to <<< "$theirs"
difference 'API outage starts, relative to curl' "$from" "$their_from"
difference 'API outage ends, relative to curl' "$to" "$their_to"
