#!/usr/bin/env bash
# Reports which of the files created by prepare.sh survived a restart.
#
# Usage: inspect.sh TEXT
directory=/var/lib/quorate-contract
places=("$directory" /opt/quorate-contract /var/quorate-contract-volume)
echo "synced=$(grep -lsxF "$1" "${places[@]/%//kept}" | wc -l) of 3"
echo "unsynced=$(grep -lsxF "$1" "${places[@]/%//unsynced}" | wc -l) of 3"
if [[ $(cat "$directory/boot") == "$(cat /proc/sys/kernel/random/boot_id)" ]]; then echo id=same; else echo id=new; fi
if [[ -e $directory/stopped-cleanly ]]; then echo stopped=cleanly; else echo stopped=abruptly; fi
if [[ -e /run/quorate-contract ]]; then echo boot=same; else echo boot=new; fi
