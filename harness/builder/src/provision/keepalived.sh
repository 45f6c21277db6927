#!/usr/bin/env bash
# Checks the configuration of keepalived, and starts it: keepalived.sh VERB VIRTUAL-IP/PREFIX OWN-ADDRESS API-PORT SECONDS
set -euo pipefail
verb=$1 address=$2 own=$3 port=$4 patience=$5
interface=$(ip -o -4 address show to "$own" | awk '{ print $2; exit }')

check() {
  # The check also fails for mere advice, such as `enable_script_security`. Errors name a line or a disabled script.
  said=$(keepalived -t 2>&1) || true
  echo "$said"
  if grep -E 'Line [0-9]+\)|^Disabling track script' <<< "$said" | sed 's|^(Line|(/etc/keepalived/keepalived.conf: Line|' | grep . >&2; then exit 1; fi
}

# Runs a command with the limits of the unit.
confined() {
  systemd-run --quiet --wait --pipe --collect --property RuntimeMaxSec=10 --property IPAddressDeny=any \
    --property "$(systemctl show --property IPAddressAllow keepalived)" "$@" < /dev/null
}

# systemd ignores IPAddressDeny if the kernel cannot do it. The test packet never leaves the machine.
check_confinement() {
  systemd-run --quiet --wait --collect --property IPAddressDeny=any bash -c '! echo > /dev/udp/127.0.0.1/9' && return
  echo 'this kernel cannot keep the scripts of keepalived inside the cluster: use virtual machines' >&2
  exit 1
}

# Fails with the output of the first check script that does not succeed.
try_scripts() {
  local script said
  while read -r script; do
    # systemd would expand the variables.
    if ! said=$(confined bash -c "${script//\$/\$\$}" 2>&1) || [[ $said == *'command not found'* ]]; then
      echo "the script ${script%% *} of keepalived fails although nothing is broken: $(tail -n 1 <<< "${said:-it printed nothing}")" >&2
      return 1
    fi
  done < <(sed -nE 's/^([^#!]*\{)?\s*script\s+("((\\.|[^"\\])*)"|\x27([^\x27]*)\x27|(\S+)).*/\3\5\6/p' /etc/keepalived/keepalived.conf)
}

# Repeats a command until it succeeds. If that takes too long, a script is the likely reason.
await_or_try_scripts() {
  until "$@" 2> /dev/null; do
    if ((SECONDS > patience)); then try_scripts; fi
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
