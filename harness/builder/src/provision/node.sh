#!/usr/bin/env bash
# Prepares a machine for kubeadm, and prints its cgroup driver.
# Usage: node.sh ADDRESS TIMEOUT-MULTIPLIER RUNC-WRAPPER
set -euo pipefail
# The last line is the result. On a stream of its own, a warning could arrive after that line.
exec 2>&1
address=$1 multiplier=$2 runc=$3

# Older kube-proxy versions duplicate their rules if other tools use the nft backend. Containers
# select their backend at boot.
for tool in iptables ip6tables arptables ebtables; do
  if [ ! -e /.dockerenv ] && [ -x "/usr/sbin/$tool-legacy" ]; then update-alternatives --set "$tool" "/usr/sbin/$tool-legacy" >/dev/null; fi
done

# A container must not disable the host's swap, so its kubelet is configured to tolerate swap.
if [ ! -e /.dockerenv ] && ! systemd-detect-virt --quiet --container; then
  swapoff -a
  sed -i '/\sswap\s/s/^\([^#]\)/#\1/' /etc/fstab
fi

if [ -e /proc/sys/net/bridge/bridge-nf-call-iptables ]; then
  sysctl -qw net.bridge.bridge-nf-call-iptables=1
fi
sysctl -qw net.ipv4.ip_forward=1

# kubelet and the runtime must use the same cgroup driver. In a container, systemd needs cgroup v2.
if [ ! -e /.dockerenv ] || [ "$(stat -fc %T /sys/fs/cgroup)" = cgroup2fs ]; then
  cgroup_driver=systemd systemd_cgroup=true
else
  cgroup_driver=cgroupfs systemd_cgroup=false
fi
sed -i "s/SystemdCgroup = .*/SystemdCgroup = $systemd_cgroup/" /etc/containerd/config.toml

# This directory comes first on containerd's PATH.
if [ -e /.dockerenv ]; then
  printf '%s' "$runc" >/usr/local/sbin/runc
  chmod 755 /usr/local/sbin/runc
fi

# CNI plugins install to /opt/cni/bin, but Debian's containerd uses /usr/lib/cni. Move aside any
# plugins that came with the box.
mkdir -p /opt/cni
if [ -d /opt/cni/bin ] && [ ! -L /opt/cni/bin ]; then mv /opt/cni/bin /opt/cni/bin.box; fi
ln -sfn /usr/lib/cni /opt/cni/bin

# By default, systemd-networkd deletes the pod routes when it reconfigures an interface or loses the
# link.
if systemctl is-active --quiet systemd-networkd; then
  interface=$(ip -o -4 address show to "$address" | awk '{ print $2; exit }')
  file=$(networkctl status --full "$interface" | sed -n 's|^ *Network File: /.*/||p')
  if [ -n "$file" ]; then
    mkdir -p /etc/systemd/networkd.conf.d "/etc/systemd/network/$file.d"
    printf '[Network]\nManageForeignRoutes=no\nManageForeignRoutingPolicyRules=no\n' >/etc/systemd/networkd.conf.d/quorate.conf
    printf '[Network]\nIgnoreCarrierLoss=yes\n' >"/etc/systemd/network/$file.d/quorate.conf"
    systemctl restart systemd-networkd
  fi
fi

# kubelet would otherwise use the address of the provider's interface.
echo "KUBELET_EXTRA_ARGS=--node-ip=$address" >/etc/default/kubelet

# Under emulation, timers in idle Go processes consume half of the CPU, and kubelet starves the API
# server during startup. Coalesce timers and lower the priority of system services.
if [ "$multiplier" -gt 1 ]; then
  mkdir -p /etc/systemd/system.conf.d
  printf '[Manager]\nTimerSlackNSec=%sus\n' "$((multiplier * 100))" >/etc/systemd/system.conf.d/slowness.conf
  systemctl daemon-reexec
  systemctl set-property system.slice CPUWeight=5
fi

# Skip the slow reload, which systemd does not need to find new units.
systemctl enable --quiet --no-reload kubelet containerd
systemctl restart containerd
ctr version >/dev/null

# Pin the preloaded images, which cannot be pulled again if kubelet garbage-collects them. In
# containers, image garbage collection is already disabled.
if [ ! -e /.dockerenv ]; then
  for image in $(ctr --namespace k8s.io images list --quiet | grep -v '^sha256:'); do
    ctr --namespace k8s.io images label "$image" io.cri-containerd.pinned=pinned >/dev/null
  done
fi
echo "$cgroup_driver"
