#!/usr/bin/env bash
# Installs the packages of the machines into a new folder: debian.sh OUT SUITE TOOLS [SOURCES]
#
# SOURCES is a file with apt sources. Without one, or if it is empty, the packages come from Debian's own site. OUT appears only when it is
# complete. Run this as root in its own mount and process namespace, so that nothing stays mounted or running when it is killed.
set -euo pipefail

out=$1 suite=$2 tools=$3 sources=${4-}

say() { printf '@say %s\n' "$*"; }

from=()
if [ -s "$sources" ]; then from=("$sources"); fi
mkdir -p "$(dirname "$out")"
exec 8> "$out.lock"
flock 8
if [ -d "$out" ]; then exit 0; fi
rm -rf --one-file-system "$out.part"
# The proxy and other download settings of the host.
apt-config dump | sed -n '/^Acquire::.*;$/p' > "$out.conf"
mmdebstrap --mode=root --variant=apt --format=directory --include="$(paste -sd , "$tools/packages.txt")" \
  --aptopt="$out.conf" --dpkgopt="$tools/dpkg-quorate" "$suite" "$out.part" "${from[@]}" 2>&1 < /dev/null |
  while IFS= read -r line; do
    printf '%s\n' "$line"
    [[ $line != I:\ * ]] || say "${line#I: }"
  done
mv -T "$out.part" "$out"
rm "$out.conf" "$out.lock"
