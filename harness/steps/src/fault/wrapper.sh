#!/usr/bin/env bash
# This text comes before the script of each fault, which runs in a subshell.

# A script goes on after its connection has ended, so the next one waits for it.
exec 9< /run && flock 9

# A power cut must neither undo a fault nor leave an empty manifest behind. So the settings and programs that have just
# changed are synced, but never the data of an application.
started=$(($(date +%s) - 1))
sync_changes() {
  find /etc /usr/{,local/}{bin,sbin} /var/lib/{kubelet/*.{yaml,env},quorate-fault-*} -xdev -type f,d -newerct "@$started" -exec sync {} +
  find /var/lib -maxdepth 0 -newerct "@$started" -exec sync {} +
}
trap 'sync_changes 2> /dev/null' EXIT
