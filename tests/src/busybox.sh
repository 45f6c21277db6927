#!/usr/bin/env bash
# Builds a `docker save` archive from the host's BusyBox.
#
# Usage: busybox.sh ARCHIVE NAME PAGE COMMAND [NAME=PROGRAM...]
#
# The image runs COMMAND and has the text PAGE in /www/index.html. Each PROGRAM is copied from the
# host to /bin/NAME, along with its libraries.
set -euo pipefail
archive=$(realpath "$1") name=$2 page=$3 command=$4
shift 4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
umask 022

mkdir -p root/{bin,lib,www}
install -d -m 1777 root/tmp
for program in busybox=busybox "$@"; do
  cp "$(command -v "${program#*=}")" "root/bin/${program%%=*}"
  # Libraries go to /lib, because the image has no ld.so.cache to find them elsewhere. ldd fails for
  # scripts and static binaries.
  { ldd "root/bin/${program%%=*}" 2> /dev/null || true; } | awk '$2 == "=>" { print $3 }' |
    xargs --no-run-if-empty cp --force --target-directory root/lib
done
# The loader keeps its path. ldd omits it for a program that needs no libraries, so take Bash's.
cp --parents --target-directory root "$(ldd "$BASH" | grep -o '/[^ ]*/ld-[^ ]*' | head -n 1)"
for program in $(busybox --list | grep -vx busybox); do ln -s busybox "root/bin/$program"; done
echo "$page" > root/www/index.html
tar -c --numeric-owner --owner=0 --group=0 --sort=name --mtime=@0 -C root -f layer.tar .

jq --null-input --arg command "$command" --arg architecture "$(dpkg --print-architecture)" --arg layer "sha256:$(sha256sum layer.tar | cut -d' ' -f1)" \
  '{architecture: $architecture, os: "linux", rootfs: {type: "layers", diff_ids: [$layer]},
    config: {Env: ["PATH=/bin"], Cmd: ($command | split(" "))}}' > config.json
jq --null-input --arg name "$name" '[{Config: "config.json", RepoTags: [$name], Layers: ["layer.tar"]}]' > manifest.json
tar -c -f "$archive" manifest.json config.json layer.tar
