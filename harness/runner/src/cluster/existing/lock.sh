#!/usr/bin/env bash
# Manages this machine's copy of the cluster lock. If another run holds the lock, changes nothing
# and prints `SECONDS_LEFT HOLDER`.
# Usage: lock.sh look|take|renew|release HOLDER SECONDS
set -euo pipefail
verb=$1 me=$2 seconds=$3
root=${FAKE_ROOT-} # only tests set this
# Stored on disk, because the run may reboot the machine.
lock=$root/var/lib/quorate.lock
exec 9< "${lock%/*}"
flock 9

# Measure time by uptime, because the run may skew the clock.
read -r boot < "$root/proc/sys/kernel/random/boot_id"
read -r now _ < "$root/proc/uptime"
now=${now%.*}
renewed_boot='' renewed=0 holder=''
if [ -s "$lock" ]; then read -r renewed_boot renewed holder < "$lock"; fi
# The lock cannot be renewed while the machine is off, so a boot counts as a renewal.
if [ "$renewed_boot" != "$boot" ]; then renewed=0; fi
left=$((renewed + seconds - now))
if [ -n "$holder" ] && [ "$holder" != "$me" ] && [ "$left" -gt 0 ]; then
  echo "$left $holder"
  exit
fi

write() {
  echo "$boot $now $me" > "$lock.new"
  mv "$lock.new" "$lock"
}
case $verb in
take)
  write
  sync "$lock" "${lock%/*}"
  ;;
# A late renewal must not recreate a lock that was already released.
renew) if [ "$holder" = "$me" ]; then write; fi ;;
release) rm -f "$lock" "$lock.new" ;;
esac
