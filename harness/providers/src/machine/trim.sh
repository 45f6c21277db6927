#!/usr/bin/env bash
# Releases the unused blocks of this machine's disks to the host.
for link in /disks/*; do
  if [ -L "$link" ] && mountpoint --quiet "$link/"; then fstrim "$link/"; fi
done
