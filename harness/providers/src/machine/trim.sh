#!/usr/bin/env bash
# Gives the free space of this machine's disks back to the host.
for link in /disks/*; do
  if [ -L "$link" ] && mountpoint --quiet "$link/"; then fstrim "$link/"; fi
done
