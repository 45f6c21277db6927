#!/usr/bin/env bash
# Runs the `upgrade` scenario and checks its report against two independent sources: the change
# times of static pod manifests and systemd units, and a curl loop that polls each API server ten
# times per second. Prints the differences in milliseconds.
#
# Usage: stopwatch-upgrade.sh QUORATE [OPTION...]
# Options are passed to `quorate run`. Raw measurements are saved in the run directory.
set -euo pipefail

output=$(mktemp)
"$1" run upgrade --provider docker "${@:2}" > "$output" 2>&1 &
run=$!
# quorate removes its machines before it exits.
trap 'kill "$run" 2> /dev/null || true; wait; rm "$output"' EXIT
is_running() { kill -0 "$run" 2> /dev/null; }

directory=''
until [[ -n $directory ]] && grep -q '"phase":"scenario"' "$directory/events.jsonl"; do
  directory=$(sed -n 's#.*--kubeconfig \(.*\)/credentials/kubeconfig.*#\1#p' "$output")
  is_running || { cat "$output" >&2; exit 1; }
  sleep 0.2
done

# Runs on a master until that machine is removed. Reads Quorate's client certificate and key from
# standard input.
# shellcheck disable=SC2317,SC2329 # sent to the master with `declare -f`
measure() {
  cat > /run/stopwatch.pem
  while sleep 2; do
    stat --format 'changed %.3Z' /etc/kubernetes/manifests/*.yaml /run/systemd/units/invocation:kubelet.service
  done &
  curl --silent --insecure --cert /run/stopwatch.pem --rate 10/s --max-time 4 \
    --write-out '%{stderr}%{http_code}\n' 'https://127.0.0.1:6443/api/v1/namespaces/default?[1-30000]' 2>&1 > /dev/null |
    while read -r status; do echo "$status $EPOCHREALTIME"; done
}
for master in master{1,2,3}; do
  awk '/client-(certificate|key)-data/ { print $2 }' "$directory/credentials/kubeconfig" | base64 --decode |
    docker exec --interactive "quorate-${directory##*/}-$master" bash -c "$(declare -f measure); measure" 2> /dev/null |
    sed --unbuffered "s/^/$master /" >> "$directory/stopwatch.txt" &
done
status=0
wait "$run" || status=$?
cat "$output"
jq --raw-output --slurp --rawfile measured "$directory/stopwatch.txt" --slurpfile report "$directory/report.json" \
  --from-file "$(dirname "$0")/stopwatch-upgrade.jq" "$directory/events.jsonl"
exit "$status"
