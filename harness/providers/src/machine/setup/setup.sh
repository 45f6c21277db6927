#!/usr/bin/env bash
# The changes of `quorate setup`, which need root:
#
#   setup.sh install PACKAGE...
#   setup.sh start-docker DIRECTORY
#   setup.sh stop-docker DIRECTORY
#
# DIRECTORY exists as long as a Docker daemon runs that this script has started.
# shellcheck disable=SC2016 # messages quote commands
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
# Ubuntu would restart services of the user's after an installation.
export NEEDRESTART_SUSPEND=1
umask 022

die() {
  printf '%s\n' "$@" >&2
  exit 1
}

apt_get() { apt-get --yes --quiet=2 -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 "$@"; }

# apt would silently finish these along with Quorate's packages.
refuse_unfinished_packages() {
  local unfinished
  unfinished=$(dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' | sed -nE 's/^(half-[a-z]+|unpacked) //p')
  [[ -z $unfinished ]] || die "an earlier installation of these packages is unfinished: ${unfinished//$'\n'/ }" \
    'finish it with `sudo dpkg --configure --pending`, or with `sudo apt-get --fix-broken install`'
}

starts_at_boot() { systemctl is-enabled --quiet "$1" 2> /dev/null; }

install_packages() {
  local unit disabled=()
  for unit in docker.service containerd.service; do
    starts_at_boot "$unit" || disabled+=("$unit")
  done
  # The package lists may be missing, or so old that the files are gone. A source that fails may not be one that is needed.
  apt_get install --no-install-recommends --no-remove --download-only "$@" 2> /dev/null || apt_get update || true
  # Check only now: apt has waited for any installation that was still running.
  refuse_unfinished_packages
  apt_get install --no-install-recommends --no-remove "$@"
  # Debian enables the services that it installs. docker.socket stays enabled, and starts them on first use.
  for unit in "${disabled[@]}"; do
    if starts_at_boot "$unit"; then systemctl disable --quiet "$unit"; fi
  done
  # Since Debian 13, the client has its own package.
  if [[ " $* " == *' docker.io '* ]] && ! command -v docker > /dev/null; then install_packages docker-cli; fi
}

answers() { docker version > /dev/null 2>&1; }

# Prints the process id of a daemon that was started without systemd, if it still runs.
own_daemon() {
  local pid
  pid=$(cat "$directory/pid" 2> /dev/null) && grep -qsF "$directory/pid" "/proc/$pid/cmdline" && echo "$pid"
}

start_docker() {
  local tries
  if [[ -d /run/systemd/system ]]; then
    systemctl start docker || die 'see `journalctl --unit docker`'
    mkdir -p "$directory"
    return
  fi
  mkdir -p "$directory"
  # Installing the package may have started it.
  if answers; then return; fi
  own_daemon > /dev/null || rm -f "$directory/pid"
  setsid --fork dockerd --pidfile "$directory/pid" > "$directory/log" 2>&1 < /dev/null
  for tries in $(seq 300); do
    if answers; then return; fi
    # A daemon that cannot start ends within seconds.
    if [[ $tries -gt 15 ]] && ! own_daemon > /dev/null; then break; fi
    sleep 0.2
  done
  die "$(grep -vE ' level=(debug|info) |module=grpc' "$directory/log" | tail -n 10)" "the full output is in $directory/log"
}

stop_docker() {
  local pid
  if answers && [[ -n $(docker container ls --quiet) ]]; then
    die 'containers are still running: `quorate runs --machines` lists those of Quorate, `quorate clean --all` removes them'
  fi
  if [[ -d /run/systemd/system ]]; then
    systemctl stop docker.socket docker.service
  elif pid=$(own_daemon); then
    kill -TERM "$pid"
    for _ in $(seq 300); do
      own_daemon > /dev/null || break
      sleep 0.2
    done
    ! own_daemon > /dev/null || die "the daemon (process $pid) does not stop"
  elif [[ ! -e $directory/log ]]; then
    service docker stop > /dev/null
  fi
  rm -r "$directory"
}

case $1 in
  install) install_packages "${@:2}" ;;
  start-docker) directory=$2 && start_docker ;;
  stop-docker) directory=$2 && stop_docker ;;
esac
