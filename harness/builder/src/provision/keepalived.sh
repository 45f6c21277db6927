#!/usr/bin/env bash
# Validates, starts and tests keepalived. See the end of this file for the verbs.
# Usage: keepalived.sh VERB VIRTUAL-IP/PREFIX OWN-ADDRESS API-PORT SECONDS
set -euo pipefail
verb=$1 address=$2 own=$3 port=$4 timeout=$5
interface=$(ip -o -4 address show to "$own" | awk '{ print $2; exit }')

check() {
  # `keepalived -t` also fails on advisory warnings, such as `enable_script_security`. Only messages
  # that name a line or a disabled script are errors.
  output=$(keepalived -t 2>&1) || true
  echo "$output"
  if grep -E 'Line [0-9]+\)|^Disabling track script' <<< "$output" | sed 's|^(Line|(/etc/keepalived/keepalived.conf: Line|' | grep . >&2; then exit 1; fi
}

# Runs a command with the same network restrictions as the keepalived unit.
confined() {
  systemd-run --quiet --wait --pipe --collect --property RuntimeMaxSec=10 --property IPAddressDeny=any \
    --property "$(systemctl show --property IPAddressAllow keepalived)" "$@" < /dev/null
}

# systemd silently ignores IPAddressDeny without kernel support, so test it with a loopback packet.
check_confinement() {
  systemd-run --quiet --wait --collect --property IPAddressDeny=any bash -c '! echo > /dev/udp/127.0.0.1/9' && return
  echo 'this kernel does not support IPAddressDeny, which is required to isolate keepalived scripts: use virtual machines' >&2
  exit 1
}

# Runs each check script, and fails with the output of the first one that fails.
try_scripts() {
  local script output
  while read -r script; do
    # Escape `$`, which systemd would otherwise expand.
    if ! output=$(confined bash -c "${script//\$/\$\$}" 2>&1) || [[ $output == *'command not found'* ]]; then
      echo "the keepalived script ${script%% *} fails before any fault was injected: $(tail -n 1 <<< "${output:-no output}")" >&2
      return 1
    fi
  done < <(sed -nE 's/^([^#!]*\{)?\s*script\s+("((\\.|[^"\\])*)"|\x27([^\x27]*)\x27|(\S+)).*/\3\5\6/p' /etc/keepalived/keepalived.conf)
}

# Retries a command until it succeeds. After the timeout, also tests the check scripts, which are
# the most likely cause.
await_or_try_scripts() {
  until "$@" 2> /dev/null; do
    if ((SECONDS > timeout)); then try_scripts; fi
    sleep 0.3
  done
}

start() {
  systemctl enable --quiet keepalived
  systemctl restart keepalived
}

is_ready() { curl --silent --fail --insecure --noproxy '*' --max-time 2 "https://$1:$port/readyz"; }

case $verb in
check) check ;;
start)
  check
  start
  ;;
hold) ip address replace "$address" dev "$interface" ;;
await-server) until is_ready "$own"; do sleep 0.3; done ;;
take-over)
  if [ -n "$(ip -o -4 address show to "${address%/*}")" ]; then ip address delete "$address" dev "$interface"; fi
  start
  ;;
check-confinement) check_confinement ;;
await-proxy) await_or_try_scripts nc -z -w 1 "${address%/*}" "$port" ;;
await-address) await_or_try_scripts is_ready "${address%/*}" ;;
try-scripts) await_or_try_scripts try_scripts ;;
esac
