#!/usr/bin/env bash
# Builds the Docker image `greeter:dev` from a binary and its libraries. Usage: image.sh PROGRAM
set -euo pipefail
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
umask 022
chmod 755 "$root"

install --strip "$1" "$root/greeter"
# The loader keeps its path. Libraries go to /lib, because the image has no ld.so.cache.
mkdir "$root/lib"
ldd "$1" | awk '$1 ~ /^\// { print $1 }' | xargs cp --parents --target-directory "$root"
ldd "$1" | awk '$2 == "=>" { print $3 }' | xargs cp --target-directory "$root/lib"
# A reproducible layer lets Quorate reuse its cached copy of the image.
tar --create --sort=name --mtime=@0 --directory "$root" . |
  docker import --change 'USER 65532' --change 'ENV LD_LIBRARY_PATH=/lib' --change 'ENTRYPOINT ["/greeter"]' - greeter:dev
