#!/usr/bin/env bash
# Fills the volumes of the given pods, or etcd's disk if no pods are given, leaving LEAVE bytes
# free. A systemd unit keeps them full until `free` is called.
# Usage: fill-disk.sh MANIFESTS fill LEAVE [POD_UID...]
#        fill-disk.sh MANIFESTS free
verb=$2 leave=${3:-0}
state=/run/quorate/fill-disk # after a reboot, only the manifest says where etcd's data is
free() { df --output=avail --block-size=1 "$1" | tail -n 1 | tr -d ' '; }
# is_full DIRECTORY LEAVE
is_full() { [ "$(free "$1")" -le "$(($2 + 1048576))" ]; }
# Whether etcd has been up for a minute. A younger process may be about to crash on the full disk.
etcd_is_stable() { [ "$(ps -o etimes= -p "$(static_pod_pid etcd)" 2> /dev/null || echo 0)" -ge 60 ]; }

# Whether kubelet uses the local API server, as it does since Kubernetes 1.33. That API server
# depends on the etcd member that kubelet has to start.
uses_local_api_server() {
  local server
  server=$(sed -n 's|^ *server: https://\(.*\):[0-9]*$|\1|p' /etc/kubernetes/kubelet.conf 2> /dev/null) || return 1
  [ -n "$server" ] && [ -n "$(ip -o address show to "$server" 2> /dev/null)" ]
}

# top_up DIRECTORY LEAVE
# Claims the free space of a file system, unless the fill file has been deleted.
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
  local data=$1 fill=$1/quorate-fill size before now message error
  size=$(df --output=size --block-size=1M "$data" | tail -n 1 | tr -d ' ')
  before=$(free "$data")
  touch "$fill"
  top_up "$data" "$leave" || true
  sync "$fill"
  now=$(free "$data")
  is_full "$data" "$leave" || fail "$now bytes are still free instead of $leave"
  message="free space on the $size MiB file system went from $before to $now bytes"
  if [ "$leave" = 0 ]; then
    if error=$(LC_ALL=C dd if=/dev/zero of="$data/quorate-probe" bs=64k count=1 conv=fsync status=none 2>&1); then
      rm -f "$data/quorate-probe"
      fail "the disk is not full: 64 KiB could still be written"
    fi
    rm -f "$data/quorate-probe"
    # Deleting the probe may have freed a block.
    top_up "$data" 0 || true
    message="$message; writes fail with: ${error##*: }"
  fi
  echo "$message"
}

case $verb in
fill)
  looking
  if [ $# -gt 3 ]; then directories=$(volumes_of "${@:4}"); else directories=$(etcd_option "$1" data-dir); fi
  while read -r data; do
    # Filling a shared file system could fill the host's disk.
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
  ran=yes missing='' message='' was_full=no
  [[ $directories == /var/lib/quorate/volumes/* ]] || etcd_is_stable || ran=no
  while read -r data; do
    if [ ! -e "$data/quorate-fill" ]; then
      missing=$data/quorate-fill
      if is_full "$data" "$leave" 2> /dev/null; then was_full=yes; fi
      # The file may have been moved rather than deleted.
      find "$data" -xdev -type f -name quorate-fill -delete 2> /dev/null || true
      continue
    fi
    was_full=yes
    rm "$data/quorate-fill"
    sync "$data"
    message="${message:+$message; }$(free "$data") bytes are free again"
  done <<< "$directories"
  rm -f "$state" "$state.sh" "$state.leave"
  [ -z "$missing" ] || [ "$was_full" = no ] || partly_gone "$missing does not exist"
  [ -z "$missing" ] || gone "$missing does not exist"
  if [ "$ran" = no ] && systemctl is-active --quiet kubelet; then
    message="$message; etcd was not running or had just started"
    # kubelet waits up to five minutes before it restarts a container that keeps failing. Restarting kubelet resets this delay, but
    # takes two minutes if kubelet uses this machine's API server.
    if uses_local_api_server; then
      message="$message, and kubelet will restart it after its back-off delay"
    else
      systemctl restart kubelet
      message="$message, so kubelet was restarted to start it immediately"
    fi
  fi
  echo "$message"
  ;;
esac
