#!/usr/bin/env bash
# Prepares a machine for kubeadm, and prints its cgroup driver: node.sh ADDRESS SLOWNESS
set -euo pipefail
address=$1 slowness=$2

# Old versions of kube-proxy duplicate their rules if other tools use nft. A container has chosen at its boot.
for tool in iptables ip6tables arptables ebtables; do
  if [ ! -e /.dockerenv ] && [ -x "/usr/sbin/$tool-legacy" ]; then update-alternatives --set "$tool" "/usr/sbin/$tool-legacy" >/dev/null; fi
done

# A container must not turn off the swap of its host. There, kubelet is configured to tolerate it.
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

# Network plugins are installed to /opt/cni/bin, but Debian and the runtime use /usr/lib/cni. The box may already contain some.
mkdir -p /opt/cni
if [ -d /opt/cni/bin ] && [ ! -L /opt/cni/bin ]; then mv /opt/cni/bin /opt/cni/bin.box; fi
ln -sfn /usr/lib/cni /opt/cni/bin

# systemd-networkd would delete the routes to the pods whenever it configures an interface, and when the cable is pulled.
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

# Without this, kubelet would use the address of the provider's interface.
echo "KUBELET_EXTRA_ARGS=--node-ip=$address" >/etc/default/kubelet

# On an emulated host, the timers of idle Go programs take half of the processor, and kubelet takes the API server's share while that starts.
if [ "$slowness" -gt 1 ]; then
  mkdir -p /etc/systemd/system.conf.d
  printf '[Manager]\nTimerSlackNSec=%sus\n' "$((slowness * 100))" >/etc/systemd/system.conf.d/slowness.conf
  systemctl daemon-reexec
  systemctl set-property system.slice CPUWeight=5
fi

# A reload takes long, and systemd finds new units without one.
systemctl enable --quiet --no-reload kubelet containerd
systemctl restart containerd
ctr version >/dev/null

# No registry has these images, so kubelet must not delete them when the disk is full. In a container, it deletes none.
if [ ! -e /.dockerenv ]; then
  for image in $(ctr --namespace k8s.io images list --quiet | grep -v '^sha256:'); do
    ctr --namespace k8s.io images label "$image" io.cri-containerd.pinned=pinned >/dev/null
  done
fi
echo "$cgroup_driver"
