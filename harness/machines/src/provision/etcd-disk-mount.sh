#!/usr/bin/env bash
# Mounts the file system for etcd's data. The kernel releases the loop device when the machine stops.
set -euo pipefail
image=/var/lib/quorate/etcd-disk
mkdir -p /var/lib/etcd
if mountpoint -q /var/lib/etcd; then exit 0; fi
modprobe loop 2> /dev/null || true
# The kernel does not create devices in the /dev of a container.
if [ ! -e /dev/loop-control ]; then mknod /dev/loop-control c 10 237; fi
for _ in $(seq 50); do
  # This may add a device to the kernel, and prints `/dev/loop0 (lost)` if it is missing here.
  read -r device _ < <(losetup --find)
  # mount looks at all of them.
  for loop in /sys/block/loop*; do
    if [ ! -e "/dev/${loop##*/}" ]; then mknod "/dev/${loop##*/}" b 7 "${loop##*/loop}"; fi
  done
  # Another machine on the same host may have taken the device.
  if mount -o "loop=$device" "$image" /var/lib/etcd; then
    chmod 700 /var/lib/etcd
    exit 0
  fi
  sleep 0.2
done
echo 'no free loop device for the file system of etcd' >&2
exit 1
