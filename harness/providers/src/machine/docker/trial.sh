#!/usr/bin/env bash
# Starts a container that does what machines do. If that fails, the last line says why. Needs root-image.sh.
set -euo pipefail

inside() {
  try() { # WHAT COMMAND...
    said=$("${@:2}" 2>&1) || { echo "a container cannot $1${said:+: ${said%%$'\n'*}}" >&2 && exit 1; }
  }
  try 'use the kernel of this host' grep -qx "$1" /proc/sys/kernel/random/boot_id
  try 'be root on this host' grep -Eq '^ *0 +0 +4294967295$' /proc/self/uid_map
  mkdir /mnt
  try 'mount a file system' mount -t tmpfs trial /mnt
  mkdir /mnt/{lower,upper,work}
  try 'mount an overlay' mount -t overlay -o lowerdir=/mnt/lower,upperdir=/mnt/upper,workdir=/mnt/work trial /mnt/lower
  try 'manage its control groups' mount -o remount,bind,rw /sys/fs/cgroup
  try 'start a container' unshare --mount --net --pid --fork --mount-proc true
  try 'forward packets' tee /proc/sys/net/ipv4/ip_forward <<< 1
  try 'create a bridge' ip link add trial type bridge
  try 'connect a pod' ip link add pod master trial type veth
  try "use Docker's default bridge" ip -oneline -4 address show eth0
  read -r _ _ _ address _ <<< "$said"
  echo "${address%/*}"
}

create_root_image docker
# These are the options of containers.rb.tmpl that hosts may refuse.
address=$(docker run --rm --log-driver none --volume /:/host:ro --cgroupns private --device /dev/kmsg --device-cgroup-rule 'a *:* rwm' \
  --security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined \
  --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYSLOG --memory 64m --cpu-shares 1024 \
  quorate/root bash -c "$(declare -f inside); inside $(< /proc/sys/kernel/random/boot_id)")

# Quorate logs in to the addresses of containers. A VPN may take those away.
device=$(ip -oneline route get "$address" | sed -n '/ via /!s/.* dev \([^ ]*\).*/\1/p')
if [ -z "$device" ] || [ ! -d "/sys/class/net/$device/bridge" ]; then
  echo "this host cannot reach its containers: the route to $address does not lead to Docker's bridge" >&2
  exit 1
fi
