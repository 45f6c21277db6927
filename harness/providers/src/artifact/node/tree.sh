#!/usr/bin/env bash
# Builds the Debian root filesystem ("tree") for machines: tree.sh WORK OUT SUITE TOOLS SOURCES
#
# SOURCES is an apt sources file. If it is empty, packages come from Debian's default mirror.
#
# OUT is a tar archive, which keeps root-owned files out of the cache. It is created atomically.
# Run as root in private mount and PID namespaces, so a killed build leaks no mounts or processes.
set -euo pipefail
export LC_ALL=C.UTF-8
umask 022

work=$1 out=$2 suite=$3 tools=$4 sources=$5
root=$work/root

say() { printf '@say %s\n' "$*"; }

# Child processes inherit the lock, so the next build also waits for orphans of a killed build.
take_lock() {
  mkdir -p "$work"
  exec 9>"$work.lock"
  if ! flock --nonblock 9; then
    say 'waiting for another quorate process to build the tree'
    flock 9
  fi
}

install_packages() {
  local from=() line
  if [ -s "$sources" ]; then
    from=("$sources")
  else
    # Other distributions ship outdated Debian keys or none. Include ours, because mmdebstrap trusts only the keys given here.
    install -D -m 644 -t "$work/keys" "$tools/debian-keys.asc"
    cp /usr/share/keyrings/debian-archive-keyring.gpg "$work/keys/" 2> /dev/null || true
    from=(--keyring="$work/keys")
  fi
  # Inherit the host's proxy and other download settings.
  apt-config dump | sed -n '/^Acquire::.*;$/p' > "$work/apt.conf"
  # Let apt read the mirror's credentials in place, so that the tree gets no copy of them.
  echo 'Dir::Etc { netrc "/etc/apt/auth.conf"; netrcparts "/etc/apt/auth.conf.d"; };' >> "$work/apt.conf"
  mmdebstrap --mode=root --variant=apt --format=directory --include="$(paste -sd , "$tools/packages.txt")" \
    --aptopt="$work/apt.conf" --dpkgopt="$tools/dpkg-quorate" "$suite" "$root" "${from[@]}" 2>&1 < /dev/null |
    while IFS= read -r line; do
      printf '%s\n' "$line"
      [[ $line != I:\ * ]] || say "${line#I: }"
    done
  # Remove installation-only and host-specific files.
  rm "$root"/etc/{apt/apt.conf.d,dpkg/dpkg.cfg.d}/99mmdebstrap "$root/etc/hostname"
  : > "$root/etc/resolv.conf"
}

configure() {
  say 'configuring the tree'
  local from to mode
  while read -r mode from to; do
    install -D -m "$mode" "$tools/$from" "$root$to"
  done < "$tools/files.txt"
  chroot "$root" /usr/bin/env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 bash -s < "$tools/configure.sh"
}

trap 'bash "$tools/hand-over.sh" "$work"' EXIT
take_lock
[ -f "$out" ] && exit 0
rm -rf "$work"
mkdir -p "$work"
install_packages
configure
say 'packing the tree'
tar -c --numeric-owner --xattrs --xattrs-include='*' -f "$work/tree.tar" -C "$root" .
sync "$work/tree.tar"
mv "$work/tree.tar" "$out"
rm -rf "$work"
