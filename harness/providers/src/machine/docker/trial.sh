#!/usr/bin/env bash
# Starts a container that exercises the privileges that machines need. On failure, the last line of
# output gives the reason. Requires root-image.sh.
set -euo pipefail

inside() {
  try() { # WHAT COMMAND...
    output=$("${@:2}" 2>&1) || { echo "containers cannot $1${output:+: ${output%%$'\n'*}}" >&2 && exit 1; }
  }
  try 'use the host kernel' grep -qx "$1" /proc/sys/kernel/random/boot_id
  try 'run as the host root user' grep -Eq '^ *0 +0 +4294967295$' /proc/self/uid_map
  mkdir /mnt
  try 'mount a file system' mount -t tmpfs trial /mnt
  mkdir /mnt/{lower,upper,work}
  try 'mount an overlay' mount -t overlay -o lowerdir=/mnt/lower,upperdir=/mnt/upper,workdir=/mnt/work trial /mnt/lower
  try 'manage their own cgroups' mount -o remount,bind,rw /sys/fs/cgroup
  try 'start nested containers' unshare --mount --net --pid --fork --mount-proc true
  try 'forward packets' tee /proc/sys/net/ipv4/ip_forward <<< 1
  try 'create a bridge' ip link add trial type bridge
  try 'create a veth pair' ip link add pod master trial type veth
  try "use Docker's default bridge" ip -oneline -4 address show eth0
  read -r _ _ _ address _ <<< "$output"
  echo "${address%/*}"
}

create_root_image docker
# The subset of the options in containers.rb.tmpl that a host might reject.
address=$(docker run --rm --log-driver none --volume /:/host:ro --cgroupns private --device /dev/kmsg --device-cgroup-rule 'a *:* rwm' \
  --security-opt seccomp=unconfined --security-opt apparmor=unconfined --security-opt systempaths=unconfined \
  --cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYSLOG --memory 64m --cpu-shares 1024 \
  quorate/root bash -c "$(declare -f inside); inside $(< /proc/sys/kernel/random/boot_id)")

# Quorate connects to container addresses directly, and a VPN can override the route to them.
device=$(ip -oneline route get "$address" | sed -n '/ via /!s/.* dev \([^ ]*\).*/\1/p')
if [ -z "$device" ] || [ ! -d "/sys/class/net/$device/bridge" ]; then
  echo "this host cannot reach its containers: the route to $address does not use Docker's bridge" >&2
  exit 1
fi
