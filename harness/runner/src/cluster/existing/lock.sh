#!/usr/bin/env bash
# A machine's part of the lock of a cluster: lock.sh look|take|renew|release HOLDER SECONDS
# If somebody else holds the lock, this changes nothing, and prints the seconds until it expires and its holder.
set -euo pipefail
verb=$1 me=$2 seconds=$3
root=${FAKE_ROOT-} # only tests set this
# On disk, because the run may reboot the machine.
lock=$root/var/lib/quorate.lock
exec 9< "${lock%/*}"
flock 9

# The uptime, because the run may set the clock.
read -r boot < "$root/proc/sys/kernel/random/boot_id"
read -r now _ < "$root/proc/uptime"
now=${now%.*}
renewed_boot='' renewed=0 holder=''
if [ -s "$lock" ]; then read -r renewed_boot renewed holder < "$lock"; fi
# Nobody could renew it while the machine was off, so a boot counts as a renewal.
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
# A renewal that arrives late must not bring back a lock that was released.
renew) if [ "$holder" = "$me" ]; then write; fi ;;
release) rm -f "$lock" "$lock.new" ;;
esac
