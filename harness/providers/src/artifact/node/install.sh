#!/usr/bin/env bash
# Installs the contents of the enclosing bundle on a virtual machine: install.sh WHAT
#
# WHAT is `node` for a Kubernetes node, or `balancer` for a load balancer.
set -euo pipefail
export LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
cd "$(dirname "$(readlink -f "$0")")"
what=$1

# Installs from the bundle only, because the machine may be offline.
apt() {
  apt-get --quiet --yes --no-install-recommends --no-upgrade -o Dpkg::Use-Pty=0 -o DPkg::Lock::Timeout=120 \
    -o Dpkg::Options::=--force-unsafe-io \
    -o Dir::Etc::SourceList="$PWD/apt/sources.list" -o Dir::Etc::SourceParts=/dev/null \
    -o Dir::State::Lists="$PWD/apt/lists" -o APT::Sandbox::User=root -o Acquire::Languages=none "$@"
}

packages() {
  mkdir -p apt/lists/partial
  echo "deb [trusted=yes] file:$PWD/debs ./" > apt/sources.list
  # Prevent services from starting during installation.
  printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d
  chmod 755 /usr/sbin/policy-rc.d
  trap 'rm -f /usr/sbin/policy-rc.d' EXIT
  apt update
  if ! apt install "$@"; then
    echo 'the bundle may be older than the box: delete node/bundle-*.tar.gz from the Quorate cache to rebuild it' >&2
    exit 1
  fi
}

images() {
  local archive
  systemctl restart containerd
  for archive in images/*.tar; do
    ctr --namespace k8s.io images import "$archive" > /dev/null
    rm "$archive"
  done
}

if [ "$what" = balancer ]; then
  # The second line covers keepalived's check scripts.
  packages haproxy keepalived nginx libnginx-mod-stream nftables \
    curl net-tools netcat-openbsd procps psmisc
  systemctl disable --quiet --now haproxy keepalived nginx
  exit
fi
mapfile -t wanted < packages.txt
packages "${wanted[@]}"
systemctl disable --quiet haproxy keepalived nginx etcd containerd nftables rsync 2> /dev/null || true
cp -a --no-preserve=ownership files/. /
systemctl enable --quiet quorate-disks
systemctl daemon-reload
systemctl restart systemd-modules-load systemd-sysctl
images
