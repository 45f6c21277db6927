#!/usr/bin/env bash
# Builds the image `greeter:dev` in Docker from a program and its libraries: image.sh PROGRAM
set -euo pipefail
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
umask 022
chmod 755 "$root"

install --strip "$1" "$root/greeter"
ldd "$1" | grep -o '/[^ ]*' | xargs cp --parents --target-directory "$root"
# The same program gives the same layer, which Quorate then has in its cache.
tar --create --sort=name --mtime=@0 --directory "$root" . |
  docker import --change 'USER 65532' --change 'ENTRYPOINT ["/greeter"]' - greeter:dev
