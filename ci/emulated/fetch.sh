#!/usr/bin/env bash
# Builds the box or the node image for the emulated host: fetch.sh PROVIDER [OPTION...]. Runs natively, because emulation is slow.
set -euo pipefail
if [[ $1 == docker ]]; then
  # With a network of its own, this daemon does not disturb that of the real host.
  unshare --net dockerd --bridge none --iptables=false &> /var/log/dockerd.log < /dev/null &
  trap 'kill $! && wait' EXIT
  timeout 120 bash -c 'until docker info &> /dev/null; do sleep 1; done'
fi
# In this chroot, only root can build images.
chown --recursive root: /home/ada
HOME=/home/ada quorate setup fetch --provider "$@" < /dev/null
chown --recursive ada: /home/ada
