#!/usr/bin/env bash
# Prepares a machine for a power loss test. Writes a synced and an unsynced file to each kind of
# disk, saves the boot ID, and starts a service that leaves a marker file on clean shutdown.
#
# Usage: prepare.sh TEXT
set -euo pipefail
directory=/var/lib/quorate-contract
places=("$directory" /opt/quorate-contract /var/quorate-contract-volume)
quorate-disk add contract 16M "${places[2]}" 700
for place in "${places[@]}"; do
  mkdir -p "$place"
  rm -f "$place"/*
done
cat /proc/sys/kernel/random/boot_id > "$directory/boot"
echo "$1" > /run/quorate-contract
systemctl stop quorate-contract.service 2> /dev/null || true
rm -f "$directory/stopped-cleanly"
systemd-run --quiet --unit quorate-contract --property Type=oneshot --property RemainAfterExit=yes \
  --property "ExecStop=/bin/sh -c 'touch $directory/stopped-cleanly; sync $directory'" true
sync --file-system "${places[@]}"
for place in "${places[@]}"; do
  echo "$1" > "$place/kept"
  sync "$place/kept" "$place"
  echo "$1" > "$place/unsynced"
done
systemctl is-active quorate-contract.service
