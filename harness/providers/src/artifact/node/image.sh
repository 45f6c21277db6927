#!/usr/bin/env bash
# Builds the node image: image.sh WORK TREE KUBERNETES CONTAINERD ETCD COREDNS CRICTL TOOLS PROVIDER OUT NAME...
#
# TREE        root filesystem archive built by tree.sh
# KUBERNETES  directory with the Kubernetes binaries
# CONTAINERD  directory with the containerd binaries, or empty for Debian's package
# ETCD        directory with the etcd binaries, or empty for Debian's package
# COREDNS     directory with the coredns binary, or empty for a cluster without DNS
# CRICTL      directory with the crictl binary, or empty for the ctr-based shim
# TOOLS       directory containing this script
# PROVIDER    `docker` builds a container image; other providers build a Vagrant box
# OUT         name of the container image, or path of the box file
# NAME        container images to preload into containerd (see images.sh)
#
# Run as root in private mount and PID namespaces, so a killed build leaks no mounts or processes.
set -euo pipefail
export LC_ALL=C.UTF-8
umask 022

work=$1 tree_archive=$2 kubernetes=$3 containerd=$4 etcd=$5 coredns=$6 crictl=$7 tools=$8 provider=$9 out=${10}
shift 10
extra=$work/extra
state=var/lib/containerd
layers=usr/lib/quorate/layers
tree=$work/tree

say() { printf '@say %s\n' "$*"; }

exists() {
  if [ "$provider" = docker ]; then docker image inspect "$out" > /dev/null 2>&1; else [ -e "$out" ]; fi
}

unpack_tree() {
  say 'unpacking the Debian tree'
  mkdir "$tree"
  tar -x --numeric-owner --xattrs --xattrs-include='*' -f "$tree_archive" -C "$tree"
}

take_lock() {
  mkdir -p "$work"
  exec 9>"$work.lock"
  if ! flock --nonblock 9; then
    say 'waiting for another quorate process to build the image'
    flock 9
    if exists; then exit 0; fi
  fi
  rm -rf "$work"
  mkdir -p "$extra"
}

in_tree() { chroot "$tree" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"; }
ctr() { in_tree ctr --namespace k8s.io "$@"; }

start_containerd() {
  mount --make-rprivate /
  mount -t proc proc "$tree/proc"
  mount --rbind /dev "$tree/dev"
  mount -t tmpfs tmpfs "$tree/tmp"
  mount -t tmpfs tmpfs "$tree/run"
  # The cache may be on overlayfs, which cannot back another overlay.
  mount -t tmpfs tmpfs "$tree/$state"
  printf 'version = 2\ndisabled_plugins = ["io.containerd.grpc.v1.cri"]\n' > "$tree/tmp/config.toml"
  # Use exec so that $! is containerd's PID.
  (exec chroot "$tree" /usr/bin/env PATH=/usr/sbin:/usr/bin:/sbin:/bin \
    containerd --config /tmp/config.toml --log-level error) &
  pid=$!
  for _ in $(seq 200); do
    if [ -S "$tree/run/containerd/containerd.sock" ] && ctr version > /dev/null 2>&1; then return; fi
    sleep 0.05
  done
  echo "containerd did not start within 10 seconds" >&2
  exit 1
}

# Blobs are redundant once their layers are unpacked. containerd garbage-collects them when they are unreferenced.
preload() {
  local archive
  start_containerd
  for archive in "$work"/archives/*.tar; do
    say "unpacking $(basename "$archive" .tar)"
    ctr images import --snapshotter overlayfs - < "$archive"
    rm "$archive"
  done
  ctr content prune references
  ctr images ls --quiet
  kill "$pid"
  wait "$pid" || true
}

# Docker copies the image's /var into a volume per machine, so move the large unpacked layers to a shared directory.
# overlayfs accepts this location because the layers are only used as lower directories.
share_layers() {
  local snapshot id
  mkdir -p "$extra/$state" "$extra/$layers"
  cp -a "$tree/$state/." "$extra/$state/"
  for snapshot in "$extra/$state"/io.containerd.snapshotter.v1.overlayfs/snapshots/*; do
    id=$(basename "$snapshot")
    mv "$snapshot/fs" "$extra/$layers/$id"
    ln -s "/$layers/$id" "$snapshot/fs"
  done
  rm -rf "$extra/$state"/tmpmounts/* "$extra/$state"/io.containerd.content.v1.content/ingest/*
  umount --recursive "$tree/$state" "$tree/run" "$tree/tmp" "$tree/dev" "$tree/proc"
}

# Mirror URLs may contain credentials, which must not end up in a shared image.
hide_logins() {
  local file
  (cd "$tree" && find etc/apt -type f -path '*/sources.list*') | while read -r file; do
    sed -E 's#://[^/[:space:]]*@#://#g' "$tree/$file" | install -D -m 644 /dev/stdin "$extra/$file"
  done
}

import() {
  say "importing the image into docker"
  mkdir "$work/merged"
  mount -t overlay -o "ro,lowerdir=$extra:$tree" overlay "$work/merged"
  tar -c --numeric-owner -C "$work/merged" . | docker import \
    --change 'CMD ["/usr/local/sbin/node-init"]' --change 'ENV container=docker' \
    --change 'LABEL quorate.node=1' - "$out"
  umount "$work/merged"
}

trap 'bash "$tools/hand-over.sh" "$work"' EXIT
take_lock
unpack_tree
bash "$tools/programs.sh" "$extra" "$kubernetes" "$containerd" "$etcd" "$crictl" "$tools" "$@"
bash "$tools/images.sh" "$tree" "$kubernetes" "$etcd" "$coredns" "$tools" "$work/archives" "$@"
preload
share_layers
hide_logins
if [ "$provider" = docker ]; then import; else bash "$tools/box.sh" "$work" "$tree" "$extra" "$tools" "$provider" "$out"; fi
rm -rf "$work"
