#!/usr/bin/env bash
# Waits until the proxy on this machine forwards connections to every master.
# Usage: balancer-backends.sh PROGRAM ADDRESS PORT SECONDS MASTER-NAME=IP...
set -euo pipefail
program=$1 address=$2 port=$3 deadline=$4
masters=("${@:5}")

# Prints the masters to which the proxy has fewer than two connections. A single connection could be
# a health check.
unreached_masters() {
  local master connections
  for master in "${masters[@]}"; do
    connections=$(ss -Htnp state established dst "${master#*=}:6443" | grep -c "\"$program\"" || true)
    if ((connections < 2)); then echo "${master%=*}"; fi
  done
}

# Opens connections through the proxy and prints the masters that received none. The connections stay open
# until the subshell exits, so that least-connections algorithms also move on to the next server.
probe() (
  for ((count = 0; count < 10 * ${#masters[@]}; count++)); do
    # shellcheck disable=SC2034 # the descriptor only holds the connection open
    exec {connection}<> "/dev/tcp/$address/$port" || break
  done
  # HAProxy may wait for `tcp-request inspect-delay` before it connects to a server.
  for _ in {1..12}; do
    sleep 0.5
    missing=$(unreached_masters)
    if [[ -z $missing ]]; then break; fi
  done
  echo "$missing"
)

while true; do
  missing=$(probe)
  if [[ -z $missing ]]; then exit 0; fi
  if ((SECONDS > deadline)); then
    echo "$program forwards no connections to ${missing//$'\n'/, }: correct the \`server\` lines or the health check" >&2
    exit 1
  fi
done
