#!/usr/bin/env bash
# Builds the Docker image `patroni:debian` from Debian packages, without an image registry. Does
# nothing if this version of the script has already built the image.
set -euo pipefail
image=patroni:debian
version=$(sha256sum < "$0" | cut -c 1-16)
built=$(docker image inspect --format '{{.Config.Labels.version}}' "$image" 2> /dev/null) || true
if [[ $built == "$version" ]]; then exit 0; fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# Reuse this host's APT proxy and download settings.
apt-config dump | sed -n '/^Acquire::.*;$/p' > "$work/apt.conf"

# Extracting the packages is much faster than installing them, and they only need a user account.
# Removing the JIT compiler, Perl and documentation halves the size.
# shellcheck disable=SC2016 # mmdebstrap sets $1
mmdebstrap --mode=chrootless --variant=extract --aptopt="$work/apt.conf" --include=patroni,postgresql-17,dash \
  --extract-hook='cd "$1"
    echo postgres:x:999:999::/tmp:/usr/bin/sh > etc/passwd
    ln -sfn usr/bin bin; ln -sfn usr/lib lib; ln -sfn usr/lib64 lib64
    rm -rf usr/share/doc usr/share/man usr/share/locale usr/share/i18n usr/share/perl* \
      usr/lib/*/libLLVM* usr/lib/*/libz3* usr/lib/*/*perl* usr/lib/*/gconv \
      usr/lib/postgresql/17/lib/bitcode usr/lib/postgresql/17/lib/llvmjit*' \
  trixie "$work/root.tar"

docker import --change "LABEL version=$version" --change 'USER 999' \
  --change 'ENV PATH=/usr/lib/postgresql/17/bin:/usr/bin' "$work/root.tar" "$image"
