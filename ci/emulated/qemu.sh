#!/usr/bin/env bash
# Builds the emulator of the host: Debian's QEMU 10.0 with three changes, and only the devices that the host has.
set -euo pipefail

# change FILE SED-SCRIPT: fails if the script does not apply.
change() {
  sed --in-place=.old "$2" "$1"
  if cmp --silent "$1" "$1.old"; then
    echo "cannot change $1: this version of QEMU differs from 10.0" >&2
    exit 1
  fi
}

cd /usr/src
apt-get --quiet update
apt-get --quiet source qemu
cd qemu-*/

# QEMU delivers an interrupt to a virtual machine, but also leaves it pending. If the emulation stops just then, the machine gets it again
# while its interrupts are disabled, and hangs or crashes.
change target/i386/tcg/system/svm_helper.c '/case SVM_EVTINJ_TYPE_INTR:/ { n; /exception_index = vector/d }'

# Four instructions take a nanosecond, as on a real processor. QEMU's own options allow at most one.
change accel/tcg/icount-common.c '
  s|return \(icount << .*\);|return (\1) / 4;|
  s|return \((count + (1 << shift) - 1) >> shift\);|return (\1) * 4;|'

# PAUSE takes a microsecond. It is very slow to emulate, and kernels use it to wait for the clock.
cat >> accel/tcg/icount-common.c << 'C'
void icount_pause(void)
{
    seqlock_write_lock(&timers_state.vm_clock_seqlock, &timers_state.vm_clock_lock);
    timers_state.qemu_icount_bias += 1000;
    seqlock_write_unlock(&timers_state.vm_clock_seqlock, &timers_state.vm_clock_lock);
}
C
change target/i386/tcg/misc_helper.c 's|/\* Just let another CPU run|void icount_pause(void); icount_pause(); &|'

printf 'CONFIG_%s=y\n' Q35 HPET SERIAL_ISA VIRTIO_PCI VIRTIO_BLK VIRTIO_NET VIRTIO_RNG VIRTIO_9P > configs/devices/x86_64-softmmu/host.mak
./configure --target-list=x86_64-softmmu --without-default-features --without-default-devices --with-devices-x86_64=host \
  --enable-slirp --enable-virtfs --enable-attr --disable-debug-info --disable-qom-cast-debug --disable-stack-protector \
  --disable-download --disable-install-blobs --disable-werror --firmwarepath=/usr/share/seabios:/usr/share/qemu
ninja -C build qemu-system-x86_64
install build/qemu-system-x86_64 /usr/local/bin/
