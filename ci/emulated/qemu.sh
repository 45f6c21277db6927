#!/usr/bin/env bash
# Builds the emulator: Debian's QEMU 10.0 with three patches, and only the devices that the host
# uses.
set -euo pipefail

# change FILE SED-SCRIPT: patches a file, and fails if nothing changed.
change() {
  sed --in-place=.old "$2" "$1"
  if cmp --silent "$1" "$1.old"; then
    echo "cannot patch $1: expected the sources of QEMU 10.0" >&2
    exit 1
  fi
}

cd /usr/src
apt-get --quiet update
apt-get --quiet source qemu
cd qemu-*/

# QEMU leaves an injected interrupt pending after delivering it. If emulation pauses at that moment,
# the nested guest receives it again with interrupts disabled, and hangs or crashes.
change target/i386/tcg/system/svm_helper.c '/case SVM_EVTINJ_TYPE_INTR:/ { n; /exception_index = vector/d }'

# Count four instructions per nanosecond, like a real CPU. QEMU's own options allow at most one.
change accel/tcg/icount-common.c '
  s|return \(icount << .*\);|return (\1) / 4;|
  s|return \((count + (1 << shift) - 1) >> shift\);|return (\1) * 4;|'

# Advance the clock by 1 µs per PAUSE. Kernels spin on this instruction, which is very slow to
# emulate.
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
