#!/usr/bin/env bash
# Builds the cluster's container images from binaries: images.sh TREE KUBERNETES ETCD COREDNS TOOLS OUT NAME...
#
# TREE        unpacked root filesystem from tree.sh, which provides etcd, iptables and busybox
# KUBERNETES  directory with the Kubernetes binaries
# ETCD        directory with etcd and etcdctl, or empty for Debian's package
# COREDNS     directory with the coredns binary, or empty to skip that image
# TOOLS       directory containing this script
# OUT         output directory for image archives that containerd can import
# NAME        name of an image to build, or path of an archive to copy
#
# Run as root in a private mount namespace.
set -euo pipefail
export LC_ALL=C.UTF-8
umask 022

tree=$1 kubernetes=$2 etcd=$3 coredns=$4 tools=$5 out=$6
shift 6
path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
architecture=$(chroot "$tree" dpkg --print-architecture)

say() { printf '@say %s\n' "$*"; }

# Creates a root directory with Debian's merged-/usr layout.
skeleton() {
  local root=$1 dir
  mkdir -p "$root"/{etc,root,run,usr/local/bin}
  install -d -m 1777 "$root/tmp"
  for dir in bin sbin lib lib64; do
    mkdir -p "$root/usr/$dir"
    ln -sfn "usr/$dir" "$root/$dir"
  done
}

# Copies files from the tree with their shared libraries. Always includes the dynamic loader, which some binaries need on its own.
copy_with_libraries() {
  local root=$1
  shift
  # shellcheck disable=SC2016 # expands inside the tree
  chroot "$tree" /bin/bash -euc '
    for file in "$@" /lib*/ld-linux*.so.* $(ldd "$@" 2> /dev/null | grep -oE "(^|=> |\s)/[^ :]+ \(" | grep -oE "/[^ ]+" | sort -u); do
      printf "%s/%s\n" "$(readlink -f "$(dirname "$file")")" "$(basename "$file")"
      readlink -f "$file"
    done' -- "$@" | sort -u | sed 's#^/##' | tar -c -C "$tree" --files-from - | tar -x -C "$root"
}

# Packs a root directory into an image with one layer: pack NAME ROOT CONFIG
pack() {
  local name=$1 root=$2 config=$3 short folder
  short=${name##*/} folder=$root.image
  short=${short%%:*}
  mkdir -p "$folder"
  tar -c --numeric-owner --owner=0 --group=0 --sort=name --mtime=@0 -C "$root" -f "$folder/layer.tar" .
  jq --null-input --compact-output --argjson config "$config" --arg architecture "$architecture" \
    --arg layer "sha256:$(sha256sum "$folder/layer.tar" | cut -d' ' -f1)" \
    '{architecture: $architecture, os: "linux", config: $config, rootfs: {type: "layers", diff_ids: [$layer]}}' \
    > "$folder/config.json"
  jq --null-input --compact-output --arg name "$name" \
    '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' > "$folder/manifest.json"
  tar -c -C "$folder" -f "$out/$short.tar" manifest.json config.json layer.tar
  rm -rf "$folder" "$root"
}

environment() { jq --null-input --compact-output --arg path "PATH=$path" '{Env: [$path]}'; }

component() {
  local name=$1 program=$2 root=$out/${2##*/}.root
  skeleton "$root"
  copy_with_libraries "$root" "$program"
  install -D -m 644 -t "$root/etc/ssl/certs" "$tree/etc/ssl/certs/ca-certificates.crt"
  pack "$name" "$root" "$(environment | jq --compact-output --arg program "$program" '. + {Entrypoint: [$program]}')"
}

# iptables loads its extensions at runtime, so ldd does not list them.
proxy() {
  local root=$out/kube-proxy.root tools_needed tool
  skeleton "$root"
  mapfile -t tools_needed < <(cd "$tree" && ls usr/lib/*/xtables/*.so)
  tools_needed=("${tools_needed[@]/#//}" /usr/sbin/xtables-nft-multi /usr/sbin/xtables-legacy-multi
    /usr/sbin/conntrack /usr/sbin/ipset /usr/bin/kmod /usr/local/bin/kube-proxy)
  copy_with_libraries "$root" "${tools_needed[@]}"
  install -m 755 "$tools/iptables-wrapper" "$root/usr/sbin/"
  ln -s iptables-wrapper "$root/usr/sbin/xtables-multi"
  for tool in {iptables,ip6tables}{,-save,-restore}; do
    ln -sf xtables-multi "$root/usr/sbin/$tool"
  done
  cp "$tree/bin/busybox" "$root/usr/bin/"
  ln -sf busybox "$root/usr/bin/sh"
  cp "$tree"/etc/protocols "$root/etc/" 2> /dev/null || true
  pack "$1" "$root" "$(environment)"
}

etcd() {
  local root=$out/etcd.root folder=${etcd:+/usr/local/sbin}
  skeleton "$root"
  copy_with_libraries "$root" "${folder:=/usr/bin}/etcd" "$folder/etcdctl"
  cp "$tree/bin/busybox" "$root/usr/bin/"
  ln -sf busybox "$root/usr/bin/sh"
  pack "$1" "$root" "$(environment)"
}

pause() {
  local root=$out/pause.root
  install -D -m 755 -t "$root" "$tree/bin/busybox" "$tools/pause"
  pack "$1" "$root" '{"Entrypoint": ["/pause"]}'
}

# The default workload: a busybox-based replacement for the public image of the same name.
workload() {
  local root=$out/sh-cgi.root applet
  skeleton "$root"
  cp "$tree/bin/busybox" "$root/usr/bin/"
  for applet in sh httpd hostname cat date env wget sleep; do
    ln -sf busybox "$root/usr/bin/$applet"
  done
  install -D -m 755 "$tools/sh-cgi-index" "$root/www/cgi-bin/index.cgi"
  pack "$1" "$root" "$(environment | jq --compact-output \
    '. + {Cmd: ["httpd", "-f", "-p", "8080", "-h", "/www"], ExposedPorts: {"8080/tcp": {}}}')"
}

# The database of the built-in scenarios. Debian's `redis-server` is a link to this program.
database() {
  local root=$out/redis.root
  skeleton "$root"
  copy_with_libraries "$root" /usr/bin/redis-check-rdb
  mv "$root/usr/bin/redis-check-rdb" "$root/usr/bin/redis-server"
  pack "$1" "$root" "$(environment | jq --compact-output '. + {Entrypoint: ["redis-server"]}')"
}

# Makes the binaries visible inside the tree, where their shared libraries can be resolved.
mount --bind "$kubernetes" "$tree/usr/local/bin"
if [ -n "$etcd" ]; then mount --bind "$etcd" "$tree/usr/local/sbin"; fi
if [ -n "$coredns" ]; then mount --bind "$coredns" "$tree/opt"; fi
mkdir -p "$out"
for name in "$@"; do
  if [[ $name = /*.tar ]]; then
    cp "$name" "$out/taken-${name##*/}"
    continue
  fi
  say "building $name"
  short=${name##*/}
  case ${short%%:*} in
    kube-proxy) proxy "$name" ;;
    kube-*) component "$name" "/usr/local/bin/${short%%:*}" ;;
    coredns) component "$name" /opt/coredns ;;
    etcd) etcd "$name" ;;
    pause) pause "$name" ;;
    sh-cgi) workload "$name" ;;
    redis) database "$name" ;;
    *) echo "cannot build unknown image $name" >&2; exit 1 ;;
  esac
done
umount "$tree/usr/local/bin"
if [ -n "$etcd" ]; then umount "$tree/usr/local/sbin"; fi
if [ -n "$coredns" ]; then umount "$tree/opt"; fi
