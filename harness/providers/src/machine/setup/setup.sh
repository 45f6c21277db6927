#!/usr/bin/env bash
# The privileged steps of `quorate setup`:
#
#   setup.sh install PACKAGE...
#   setup.sh start-docker DIRECTORY
#   setup.sh stop-docker DIRECTORY
#
# DIRECTORY exists while a Docker daemon started by this script is running.
# shellcheck disable=SC2016 # messages quote commands
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8 PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin
# Prevent Ubuntu from restarting the user's services after an installation.
export NEEDRESTART_SUSPEND=1
umask 022

die() {
  printf '%s\n' "$@" >&2
  exit 1
}

apt_get() { apt-get --yes --quiet=2 -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=0 "$@"; }

# Otherwise, apt would silently configure these packages along with Quorate's.
refuse_unfinished_packages() {
  local unfinished
  unfinished=$(dpkg-query --show --showformat '${db:Status-Status} ${Package}\n' | sed -nE 's/^(half-[a-z]+|unpacked) //p')
  [[ -z $unfinished ]] || die "these packages are only partially installed: ${unfinished//$'\n'/ }" \
    'to finish installing them, run `sudo dpkg --configure --pending` or `sudo apt-get --fix-broken install`'
}

starts_at_boot() { systemctl is-enabled --quiet "$1" 2> /dev/null; }

install_packages() {
  local unit disabled=()
  for unit in docker.service containerd.service; do
    starts_at_boot "$unit" || disabled+=("$unit")
  done
  # Update the package lists only if they are missing or stale. Ignore update errors, which may come
  # from an unrelated source.
  apt_get install --no-install-recommends --no-remove --download-only "$@" 2> /dev/null || apt_get update || true
  # By now, apt has waited for any concurrent installation to finish.
  refuse_unfinished_packages
  apt_get install --no-install-recommends --no-remove "$@"
  # Debian enables services on installation. Undo that, and let docker.socket start them on demand.
  for unit in "${disabled[@]}"; do
    if starts_at_boot "$unit"; then systemctl disable --quiet "$unit"; fi
  done
  # Since Debian 13, the client has its own package.
  if [[ " $* " == *' docker.io '* ]] && ! command -v docker > /dev/null; then install_packages docker-cli; fi
}

docker_responds() { docker version > /dev/null 2>&1; }

# Prints the PID of the daemon that this script started without systemd, if it is still running.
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
  # Installing the package may already have started the daemon.
  if docker_responds; then return; fi
  own_daemon > /dev/null || rm -f "$directory/pid"
  setsid --fork dockerd --pidfile "$directory/pid" > "$directory/log" 2>&1 < /dev/null
  for tries in $(seq 300); do
    if docker_responds; then return; fi
    # A daemon that fails to start exits within seconds.
    if [[ $tries -gt 15 ]] && ! own_daemon > /dev/null; then break; fi
    sleep 0.2
  done
  die "$(grep -vE ' level=(debug|info) |module=grpc' "$directory/log" | tail -n 10)" "the full output is in $directory/log"
}

stop_docker() {
  local pid
  if docker_responds && [[ -n $(docker container ls --quiet) ]]; then
    die 'containers are still running: list the Quorate ones with `quorate runs --machines`, and remove them with `quorate clean --all`'
  fi
  if [[ -d /run/systemd/system ]]; then
    systemctl stop docker.socket docker.service
  elif pid=$(own_daemon); then
    kill -TERM "$pid"
    for _ in $(seq 300); do
      own_daemon > /dev/null || break
      sleep 0.2
    done
    ! own_daemon > /dev/null || die "timed out waiting for the Docker daemon (PID $pid) to stop"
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
