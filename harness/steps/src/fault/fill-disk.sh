#!/usr/bin/env bash
# Fills the volumes of some pods, or else etcd's disk, except for LEAVE bytes, or frees them again, and prints the proof:
# fill-disk.sh MANIFESTS fill LEAVE [POD_UID...] | free
# A unit keeps them full, like a program that goes on writing.
verb=$2 leave=${3:-0}
state=/run/quorate/fill-disk # after a reboot, only the manifest says where etcd's data is
free() { df --output=avail --block-size=1 "$1" | tail -n 1 | tr -d ' '; }
# is_full DIRECTORY LEAVE
is_full() { [ "$(free "$1")" -le "$(($2 + 1048576))" ]; }
# Whether etcd has been running for a minute. If it started later, the full disk may be about to stop it.
runs() { [ "$(ps -o etimes= -p "$(static_pod_pid etcd)" 2> /dev/null || echo 0)" -ge 60 ]; }

# Whether kubelet uses the API server of this machine, as it does from Kubernetes 1.33 on. That API server needs the etcd that
# kubelet has to start.
asks_itself() {
  local server
  server=$(sed -n 's|^ *server: https://\(.*\):[0-9]*$|\1|p' /etc/kubernetes/kubelet.conf 2> /dev/null) || return 1
  [ -n "$server" ] && [ -n "$(ip -o address show to "$server" 2> /dev/null)" ]
}

# Takes the free space of a directory's file system, unless somebody has deleted Quorate's file: top_up DIRECTORY LEAVE
top_up() {
  # Write through the descriptor, so that a deleted file is not created again.
  local fill=/dev/fd/3 extra=$(($(free "$1") - $2))
  if [ "$extra" -gt 0 ]; then fallocate --offset "$(stat -L --format %s "$fill")" --length "$extra" "$fill" || true; fi
  # Fill what is left block by block.
  if [ "$2" = 0 ]; then dd if=/dev/zero of="$fill" bs=4k oflag=append conv=notrunc status=none; fi
} 2> /dev/null 3< "$1/quorate-fill"

# keep_full LEAVE STATE
keep_full() {
  while sleep 0.5; do
    while read -r data; do top_up "$data" "$1"; done < "$2"
  done
}

fill() {
  local data=$1 fill=$1/quorate-fill size before now told said
  size=$(df --output=size --block-size=1M "$data" | tail -n 1 | tr -d ' ')
  before=$(free "$data")
  touch "$fill"
  top_up "$data" "$leave" || true
  sync "$fill"
  now=$(free "$data")
  is_full "$data" "$leave" || fail "$now bytes are still free instead of $leave"
  told="free space on the $size MiB file system went from $before to $now bytes"
  if [ "$leave" = 0 ]; then
    if said=$(LC_ALL=C dd if=/dev/zero of="$data/quorate-probe" bs=64k count=1 conv=fsync status=none 2>&1); then
      rm -f "$data/quorate-probe"
      fail "the disk is not full: 64 KiB could still be written"
    fi
    rm -f "$data/quorate-probe"
    # Deleting the probe may have freed a block.
    top_up "$data" 0 || true
    told="$told; writes fail with: ${said##*: }"
  fi
  echo "$told"
}

case $verb in
fill)
  looking
  if [ $# -gt 3 ]; then directories=$(volumes_of "${@:4}"); else directories=$(etcd_option "$1" data-dir); fi
  while read -r data; do
    # Otherwise, this could fill the host's disk.
    mountpoint -q "$data" || refuse "refusing to fill the disk: $data is not a separate file system"
    [ ! -e "$data/quorate-fill" ] || refuse "$data/quorate-fill already exists"
    [ "$(free "$data")" -gt "$leave" ] || refuse "only $(free "$data") bytes are free, so there is nothing to fill"
  done <<< "$directories"
  changing
  mkdir -p "$(dirname "$state")"
  echo "$directories" > "$state"
  echo "$leave" > "$state.leave"
  while read -r data; do fill "$data"; done <<< "$directories"
  { declare -f free top_up keep_full && echo "keep_full $leave $state"; } > "$state.sh"
  systemd-run --quiet --collect --unit quorate-fill-disk bash "$state.sh"
  ;;
free)
  if [ -e "$state" ]; then directories=$(cat "$state"); else directories=$(etcd_option "$1" data-dir); fi
  systemctl stop quorate-fill-disk 2> /dev/null || true
  leave=$(cat "$state.leave" 2> /dev/null || echo 0)
  ran=yes missing='' told='' was_full=no
  [[ $directories == /var/lib/quorate/volumes/* ]] || runs || ran=no
  while read -r data; do
    if [ ! -e "$data/quorate-fill" ]; then
      missing=$data/quorate-fill
      if is_full "$data" "$leave" 2> /dev/null; then was_full=yes; fi
      # It may only have been moved.
      find "$data" -xdev -type f -name quorate-fill -delete 2> /dev/null || true
      continue
    fi
    was_full=yes
    rm "$data/quorate-fill"
    sync "$data"
    told="${told:+$told; }$(free "$data") bytes are free again"
  done <<< "$directories"
  rm -f "$state" "$state.sh" "$state.leave"
  [ -z "$missing" ] || [ "$was_full" = no ] || partly_gone "$missing does not exist"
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
