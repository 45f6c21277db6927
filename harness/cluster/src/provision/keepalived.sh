#!/usr/bin/env bash
# Checks the configuration of keepalived, and starts it: keepalived.sh VERB VIRTUAL-ADDRESS/PREFIX OWN-ADDRESS
set -euo pipefail
verb=$1 address=$2 own=$3
interface=$(ip -o -4 address show to "$own" | awk '{ print $2; exit }')

check() {
  # The check also fails for mere advice, such as `enable_script_security`. Mistakes have a line.
  said=$(keepalived -t 2>&1) || true
  echo "$said"
  if grep -E 'Line [0-9]+\)' <<< "$said" | sed 's|^(Line|(/etc/keepalived/keepalived.conf: Line|' | grep . >&2; then exit 1; fi
}

start() {
  systemctl enable --quiet keepalived
  systemctl restart keepalived
}

await_api() {
  until curl --silent --fail --insecure --noproxy '*' --max-time 2 "https://$1:6443/readyz"; do sleep 0.3; done
}

case $verb in
check) check ;;
start)
  check
  start
  ;;
hold) ip address replace "$address" dev "$interface" ;;
await-server) await_api "$own" ;;
take-over)
  if [ -n "$(ip -o -4 address show to "${address%/*}")" ]; then ip address delete "$address" dev "$interface"; fi
  start
  ;;
await-address) await_api "${address%/*}" ;;
esac
