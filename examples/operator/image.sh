#!/usr/bin/env bash
# Builds the Docker image `greeter:dev` from a binary and its libraries. Usage: image.sh PROGRAM
set -euo pipefail
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
umask 022
chmod 755 "$root"

install --strip "$1" "$root/greeter"
ldd "$1" | grep -o '/[^ ]*' | xargs cp --parents --target-directory "$root"
# A reproducible layer lets Quorate reuse its cached copy of the image.
tar --create --sort=name --mtime=@0 --directory "$root" . |
  docker import --change 'USER 65532' --change 'ENTRYPOINT ["/greeter"]' - greeter:dev
