#!/usr/bin/env bash
# Mounts a scratch file system over one of the machine's disks, to simulate a file system that
# belongs to the host.
#
# Usage: scratch.sh cover ext4|tmpfs | uncover
set -euo pipefail
if [ "$1" = cover ]; then
  quorate-disk add covered 16M /var/covered 700
  quorate-disk add scratch 16M /var/scratch 700
  # Without this symlink, the disk no longer counts as one of the machine's own.
  rm /disks/scratch
  if [ "$2" = ext4 ]; then mount --bind /var/scratch /var/covered; else mount -t tmpfs tmpfs /var/covered; fi
else
  touch /var/covered/still-works
  umount /var/covered
  quorate-disk remove scratch /var/scratch
  quorate-disk remove covered /var/covered
fi
