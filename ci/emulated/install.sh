#!/usr/bin/env bash
# Installs VirtualBox on the emulated host, and configures it. Runs natively, because emulation is slow.
set -euo pipefail
export DEBIAN_FRONTEND=noninteractive

# Only Debian unstable packages VirtualBox. Debian's Vagrant declares `Breaks` on it; see `vagrant`
# below.
virtualbox() {
  local needed
  apt-get --quiet update
  needed=$(apt-cache show virtualbox/sid | sed -n 's/^Depends: //p')
  printf '#!/bin/sh\nexit 101\n' > /usr/sbin/policy-rc.d
  chmod 755 /usr/sbin/policy-rc.d
  apt-get --quiet --yes --target-release sid --no-install-recommends install virtualbox-source dkms-
  apt-get --quiet --yes --target-release sid --no-install-recommends satisfy "$needed"
  cd /var/tmp
  apt-get --quiet download virtualbox/sid
  dpkg --force-breaks --install virtualbox_*.deb
  rm virtualbox_*.deb /usr/sbin/policy-rc.d
}

modules() {
  local kernel module symbols='' sources=/usr/src/modules/virtualbox
  kernel=$(ls /lib/modules)
  tar -x -C /usr/src -f /usr/src/virtualbox.tar.bz2
  for module in vboxdrv vboxnetflt vboxnetadp; do
    make -C "/lib/modules/$kernel/build" M="$sources/$module" KBUILD_EXTRA_SYMBOLS="$symbols" modules
    symbols=$sources/vboxdrv/Module.symvers
    install -D -t "/lib/modules/$kernel/updates" "$sources/$module/$module.ko"
  done
  rm -r "$sources"
  depmod "$kernel"
}

# Debian's Vagrant supports VirtualBox up to 7.0. Reuse its 7.0 driver, as Vagrant 2.4.9 largely
# does.
vagrant() {
  local directory
  directory=$(dirname "$(find /usr/lib -path '*/gems/vagrant-2*/version.txt')")
  sed -i 's/^\( *\)"7.0" => Version_7_0,/&\n\1"7.2" => Version_7_0,/' "$directory/plugins/providers/virtualbox/driver/meta.rb"
  echo 2.4.9 > "$directory/version.txt"
}

tune() { runuser --user ada -- VBoxManage setextradata global "VBoxInternal/$1" "$2"; }

configure() {
  useradd --create-home --shell /bin/bash --password '*' --groups docker,kvm,libvirt,vboxusers ada
  echo 'ada ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ada
  echo '/dev/vda / ext4 defaults 0 0' > /etc/fstab
  echo emulated-host > /etc/hostname
  printf '[Match]\nName=eth0\n[Network]\nDHCP=ipv4\n' > /etc/systemd/network/80-dhcp.network
  systemctl enable systemd-networkd ssh
  systemctl disable docker.service docker.socket containerd.service libvirtd.service virtlogd.service
  systemctl mask apt-daily.timer apt-daily-upgrade.timer man-db.timer e2scrub_all.timer
  # KVM and VirtualBox cannot share hardware virtualization, so ci/emulated-host loads only one.
  echo 'blacklist kvm_amd' > /etc/modprobe.d/kvm.conf
  # VirtualBox's default timer rate of 16,384 Hz leaves almost no emulated CPU time for the guest.
  tune TM/HostHzMax 200
  # Avoid VM exits on clock reads and first page accesses, which are slow to emulate.
  tune TM/TSCMode RealTSCOffset
  tune HM/EnableLargePages 1
}

virtualbox
modules
vagrant
configure
