#!/usr/bin/env bash
# Fills the file system that holds etcd's data, except for LEAVE bytes, or frees it again, and prints the proof:
# fill-disk.sh MANIFESTS fill LEAVE | free
verb=$2 leave=${3:-0}
[ "$verb" = free ] || looking
state=/run/quorate/fill-disk # after a reboot, only the manifest says where the data is
if [ "$verb" = free ] && [ -e "$state" ]; then data=$(cat "$state"); else data=$(etcd_option "$1" data-dir); fi
fill=$data/quorate-fill
free() { df --output=avail --block-size=1 "$data" | tail -n 1 | tr -d ' '; }
# Whether etcd has been running for a minute. If it started later, the full disk may be about to stop it.
runs() { [ "$(ps -o etimes= -p "$(static_pod_pid etcd)" 2> /dev/null || echo 0)" -ge 60 ]; }

# Whether kubelet uses the API server of this machine, as it does from Kubernetes 1.33 on. That API server needs the etcd that
# kubelet has to start.
asks_itself() {
  local server
  server=$(sed -n 's|^ *server: https://\(.*\):[0-9]*$|\1|p' /etc/kubernetes/kubelet.conf 2> /dev/null) || return 1
  [ -n "$server" ] && [ -n "$(ip -o address show to "$server" 2> /dev/null)" ]
}

case $verb in
fill)
  # Otherwise, this would fill the host's disk.
  mountpoint -q "$data" || refuse "refusing to fill the disk: $data is not a separate file system"
  if [ -e "$fill" ]; then refuse "$fill already exists"; fi
  size=$(df --output=size --block-size=1M "$data" | tail -n 1 | tr -d ' ')
  before=$(free)
  if [ "$before" -le "$leave" ]; then refuse "only $before bytes are free, so there is nothing to fill"; fi
  changing
  mkdir -p "$(dirname "$state")"
  echo "$data" > "$state"
  fallocate --length "$((before - leave))" "$fill" 2> /dev/null || true
  # Fill what is left block by block.
  if [ "$leave" = 0 ]; then dd if=/dev/zero of="$fill" bs=4k oflag=append conv=notrunc status=none 2> /dev/null || true; fi
  sync --file-system "$data"
  now=$(free)
  if [ "$now" -gt "$((leave + 1048576))" ]; then fail "$now bytes are still free instead of $leave"; fi
  told="free space on the $size MiB file system went from $before to $now bytes"
  if [ "$leave" = 0 ]; then
    if said=$(LC_ALL=C dd if=/dev/zero of="$data/quorate-probe" bs=64k count=1 conv=fsync status=none 2>&1); then
      rm -f "$data/quorate-probe"
      fail "the disk is not full: 64 KiB could still be written"
    fi
    rm -f "$data/quorate-probe"
    # Deleting the probe may have freed a block.
    dd if=/dev/zero of="$fill" bs=4k oflag=append conv=notrunc status=none 2> /dev/null || true
    told="$told; writes fail with: ${said##*: }"
  fi
  echo "$told"
  ;;
free)
  if [ ! -e "$fill" ]; then
    gone "$fill does not exist"
  fi
  ran=yes
  runs || ran=no
  rm "$fill"
  rm -f "$state"
  sync --file-system "$data"
  told="$(free) bytes are free again"
  if [ "$ran" = no ] && systemctl is-active --quiet kubelet; then
    told="$told; etcd was not running or had just started"
    # kubelet waits up to five minutes before it restarts a container that keeps failing. Restarting kubelet resets this delay, but
    # takes two minutes if kubelet uses this machine's API server.
    if asks_itself; then
      told="$told, and kubelet will restart it after its back-off delay"
    else
      systemctl restart kubelet
      told="$told, so kubelet was restarted to start it at once"
    fi
  fi
  echo "$told"
  ;;
esac
