#!/usr/bin/env bash
# Prepended to every fault script, which then runs in a subshell.

# Serialize scripts, because a script keeps running after its ssh connection drops.
exec 9< /run && flock 9

# A later power cut must not undo the fault or leave an empty manifest. Sync the configuration files
# and binaries that the script changed, but never application data.
started=$(($(date +%s) - 1))
sync_changes() {
  find /etc /usr/{,local/}{bin,sbin} /var/lib/{kubelet/*.{yaml,env},quorate-fault-*} -xdev -type f,d -newerct "@$started" -exec sync {} +
  find /var/lib -maxdepth 0 -newerct "@$started" -exec sync {} +
}
trap 'sync_changes 2> /dev/null' EXIT
