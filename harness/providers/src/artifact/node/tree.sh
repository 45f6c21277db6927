#!/usr/bin/env bash
# Builds the Debian file tree that machines start from: tree.sh WORK OUT SUITE TOOLS SOURCES
#
# SOURCES is a file with apt sources. If it is empty, the packages come from Debian's own site.
#
# OUT is a tar archive, so that the cache needs no files that belong to root. It appears only when it is complete.
# Run this as root in its own mount and process namespace, so that nothing stays mounted or running when it is killed.
set -euo pipefail
export LC_ALL=C.UTF-8
umask 022

work=$1 out=$2 suite=$3 tools=$4 sources=$5
root=$work/root

say() { printf '@say %s\n' "$*"; }

# Child processes inherit the lock. So the next run also waits for those that a killed run left behind.
take_lock() {
  mkdir -p "$work"
  exec 9>"$work.lock"
  if ! flock --nonblock 9; then
    say 'waiting for another quorate that builds the same tree'
    flock 9
  fi
}

install_packages() {
  local from=() line
  if [ -s "$sources" ]; then
    from=("$sources")
  else
    # Other distributions have no keys of Debian, or only old ones. If mmdebstrap missed those here, it would trust nothing else.
    install -D -m 644 -t "$work/keys" "$tools/debian-keys.asc"
    cp /usr/share/keyrings/debian-archive-keyring.gpg "$work/keys/" 2> /dev/null || true
    from=(--keyring="$work/keys")
  fi
  # The proxy and other download settings of the host.
  apt-config dump | sed -n '/^Acquire::.*;$/p' > "$work/apt.conf"
  mmdebstrap --mode=root --variant=apt --format=directory --include="$(paste -sd , "$tools/packages.txt")" \
    --aptopt="$work/apt.conf" --dpkgopt="$tools/dpkg-quorate" "$suite" "$root" "${from[@]}" 2>&1 < /dev/null |
    while IFS= read -r line; do
      printf '%s\n' "$line"
      [[ $line != I:\ * ]] || say "${line#I: }"
    done
  # What was only for the installation, or belongs to this host.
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
