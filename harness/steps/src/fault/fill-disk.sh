#!/usr/bin/env bash
# Fills the volumes of some pods, or else etcd's disk, except for LEAVE bytes, or frees them again, and prints the proof:
# fill-disk.sh MANIFESTS fill LEAVE [POD_UID...] | free
verb=$2 leave=${3:-0}
state=/run/quorate/fill-disk # after a reboot, only the manifest says where etcd's data is
free() { df --output=avail --block-size=1 "$1" | tail -n 1 | tr -d ' '; }
# Whether etcd has been running for a minute. If it started later, the full disk may be about to stop it.
runs() { [ "$(ps -o etimes= -p "$(static_pod_pid etcd)" 2> /dev/null || echo 0)" -ge 60 ]; }

# Whether kubelet uses the API server of this machine, as it does from Kubernetes 1.33 on. That API server needs the etcd that
# kubelet has to start.
asks_itself() {
  local server
  server=$(sed -n 's|^ *server: https://\(.*\):[0-9]*$|\1|p' /etc/kubernetes/kubelet.conf 2> /dev/null) || return 1
  [ -n "$server" ] && [ -n "$(ip -o address show to "$server" 2> /dev/null)" ]
}

fill() {
  local data=$1 fill=$1/quorate-fill size before now told said
  size=$(df --output=size --block-size=1M "$data" | tail -n 1 | tr -d ' ')
  before=$(free "$data")
  fallocate --length "$((before - leave))" "$fill" 2> /dev/null || true
  # Fill what is left block by block.
  if [ "$leave" = 0 ]; then dd if=/dev/zero of="$fill" bs=4k oflag=append conv=notrunc status=none 2> /dev/null || true; fi
  sync "$fill"
  now=$(free "$data")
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
}

case $verb in
fill)
  looking
  if [ $# -gt 3 ]; then folders=$(volumes_of "${@:4}"); else folders=$(etcd_option "$1" data-dir); fi
  while read -r data; do
    # Otherwise, this could fill the host's disk.
    mountpoint -q "$data" || refuse "refusing to fill the disk: $data is not a separate file system"
    [ ! -e "$data/quorate-fill" ] || refuse "$data/quorate-fill already exists"
    [ "$(free "$data")" -gt "$leave" ] || refuse "only $(free "$data") bytes are free, so there is nothing to fill"
  done <<< "$folders"
  changing
  mkdir -p "$(dirname "$state")"
  echo "$folders" > "$state"
  while read -r data; do fill "$data"; done <<< "$folders"
  ;;
free)
  if [ -e "$state" ]; then folders=$(cat "$state"); else folders=$(etcd_option "$1" data-dir); fi
  ran=yes missing='' told=''
  [[ $folders == /var/lib/quorate/volumes/* ]] || runs || ran=no
  while read -r data; do
    if [ ! -e "$data/quorate-fill" ]; then
      missing=$data/quorate-fill
      continue
    fi
    rm "$data/quorate-fill"
    sync "$data"
    told="${told:+$told; }$(free "$data") bytes are free again"
  done <<< "$folders"
  rm -f "$state"
  [ -z "$missing" ] || gone "$missing does not exist"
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
