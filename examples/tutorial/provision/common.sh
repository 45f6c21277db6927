#!/usr/bin/env bash
# Prepares a master for kubeadm.
set -euo pipefail

# https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/install-kubeadm/
if ! command -v kubeadm > /dev/null; then
  swapoff --all
  sed -i '/\sswap\s/s/^/#/' /etc/fstab

  printf '%s\n' overlay br_netfilter > /etc/modules-load.d/kubernetes.conf
  modprobe --all overlay br_netfilter
  printf '%s = 1\n' net.ipv4.ip_forward net.bridge.bridge-nf-call-iptables > /etc/sysctl.d/kubernetes.conf
  sysctl --system

  apt-get update
  apt-get install --yes ca-certificates containerd curl nftables
  containerd config default > /etc/containerd/config.toml

  repository=https://pkgs.k8s.io/core:/stable:/v1.36/deb/
  curl -fsSL "${repository}Release.key" -o /etc/apt/keyrings/kubernetes.asc
  echo "deb [signed-by=/etc/apt/keyrings/kubernetes.asc] $repository /" > /etc/apt/sources.list.d/kubernetes.list
  apt-get update
  apt-get install --yes kubelet kubeadm kubectl
  apt-mark hold kubelet kubeadm kubectl
fi

# The first interface is Vagrant's management network, whose address kubelet must not use.
options="--node-ip=$ADDRESS"
if [ -e /.dockerenv ]; then
  # A container shares swap and disk with its host.
  options+=' --cgroup-driver=cgroupfs --fail-swap-on=false'
  options+=' --image-gc-high-threshold=100 --eviction-hard=memory.available<50Mi'
else
  # containerd must use the same cgroup driver as kubelet.
  sed -i 's/SystemdCgroup = false/SystemdCgroup = true/' /etc/containerd/config.toml
  systemctl restart containerd
fi
echo "KUBELET_EXTRA_ARGS=$options" > /etc/default/kubelet

# The pod network is a bridge on each master, with static routes to the other masters. The pod
# subnets are 10.244.10.0/24 (master1), 10.244.20.0/24 (master2) and 10.244.30.0/24 (master3).
number=${ADDRESS##*.}
mkdir -p /etc/cni/net.d
cat > /etc/cni/net.d/10-pods.conflist << CONFIG
{
  "cniVersion": "0.4.0",
  "name": "pods",
  "plugins": [{
    "type": "bridge",
    "isGateway": true,
    "ipMasq": true,
    "hairpinMode": true,
    "ipam": { "type": "host-local", "subnet": "10.244.$number.0/24", "routes": [{ "dst": "0.0.0.0/0" }] }
  }]
}
CONFIG

# Reapply the routes in a loop, because Vagrant drops them when it reconfigures the interface.
cat > /usr/local/sbin/pod-routes << 'SCRIPT'
#!/bin/sh
while sleep 2; do
  for other in 10 20 30; do
    [ $other = "$2" ] || ip route replace "10.244.$other.0/24" via "$1.$other"
  done
done
SCRIPT
chmod +x /usr/local/sbin/pod-routes
cat > /etc/systemd/system/pod-routes.service << UNIT
[Service]
ExecStart=/usr/local/sbin/pod-routes $NETWORK $number

[Install]
WantedBy=multi-user.target
UNIT

systemctl daemon-reload
systemctl enable --now containerd kubelet pod-routes
