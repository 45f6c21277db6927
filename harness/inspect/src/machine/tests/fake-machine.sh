#!/usr/bin/env bash
# Creates a healthy master with HAProxy in $FAKE_ROOT, and stubs the tools that query the kernel,
# systemd and etcd.
# shellcheck disable=SC2317 # the scripts under test call these functions
cd "$FAKE_ROOT" || exit

write() { # PATH LINE...
  [[ $1 != */* ]] || mkdir -p "${1%/*}"
  printf '%s\n' "${@:2}" > "./$1"
}

process() { # PID ARGUMENT...
  write "proc/$1/stat" "$1 (a b) S 1 1 1 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 100 0"
  printf '%s\0' "${@:2}" > "proc/$1/cmdline"
  : > "proc/$1/environ"
}

# Tests cannot set a file's ctime, so move the boot time back to make every file look edited.
started_long_ago() { write proc/stat 'btime 1000'; }

enable_unit() { write "etc/systemd/system/multi-user.target.wants/$1.service" "${@:2}"; } # UNIT LINE...

unit() { printf '%s\n' "Id=$1.service" "${@:2}" '' >> units; } # UNIT PROPERTY...

write proc/stat "btime $(($(date +%s) + 3600))"
write proc/mounts '/dev/sda1 / ext4 rw 0 0' '/dev/sdb1 /var/lib/etcd ext4 rw 0 0'
write proc/modules 'br_netfilter 32768 0'
write proc/sys/kernel/hostname master1
write proc/sys/net/ipv4/ip_forward 1
write proc/sys/net/bridge/bridge-nf-call-iptables 1
write dev/disk/by-uuid/12-ab ''
write swapfile ''
write etc/hostname master1
write etc/fstab 'UUID=12-ab /var/lib/etcd ext4 defaults 0 2' '#/swapfile none swap sw 0 0' 'UUID=34 /backup ext4 nofail 0 2'
write etc/modules-load.d/k8s.conf br_netfilter
write etc/sysctl.d/90-k8s.conf 'net.ipv4.ip_forward = 1'
write usr/lib/sysctl.d/50-default.conf 'net.ipv4.ip_forward = 0'
write etc/iptables/rules.v4 ':INPUT DROP [0:0]' ':FORWARD ACCEPT [0:0]' '-A INPUT -p tcp -m tcp --dport 6443 -j ACCEPT'
cp etc/iptables/rules.v4 firewall
enable_unit netfilter-persistent
enable_unit haproxy
enable_unit pod-routes 'ExecStart=/usr/local/bin/routes'
write usr/local/bin/routes 'ip route add 10.244.1.0/24 via 192.0.2.20'
write etc/haproxy/haproxy.cfg 'listen api' '  bind 192.0.2.10:8443' '  stats auth admin:hunter2' '  server master1 192.0.2.10:6443 check'
write etc/kubernetes/manifests/etcd.yaml 'kind: Pod' '    - --initial-cluster-token=hunter2'
write etc/kubernetes/kubelet.conf '    server: https://192.0.2.10:6443' '    client-key: /var/lib/kubelet/client.key' '    token: hunter2'
write var/lib/kubelet/client.key hunter2
write var/lib/kubelet/config.yaml 'resolvConf: /etc/resolv.conf'
write var/lib/kubelet/kubeadm-flags.env 'KUBELET_KUBEADM_ARGS="--node-ip=192.0.2.10"'
write kubelet.environment 'Environment=KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml' \
  'EnvironmentFiles=/var/lib/kubelet/kubeadm-flags.env (ignore_errors=yes)' 'EnvironmentFiles=/etc/default/kubelet (ignore_errors=yes)'
write etc/resolv.conf ''
write var/log/pods/kube-system_etcd-master1_1/etcd/0.log ''
# This certificate is valid for 192.0.2.10, until 2126.
write pki/peer.pem '-----BEGIN EC PRIVATE KEY-----' hunter2 '-----END EC PRIVATE KEY-----' '-----BEGIN CERTIFICATE-----
MIIBjzCCATWgAwIBAgIUAIZXYn3+o65B3lZc3uACR0M96twwCgYIKoZIzj0EAwIw
EjEQMA4GA1UEAwwHbWFzdGVyMTAgFw0yNzAxMDMxNTEwMDlaGA8yMTI2MTIxMDE1
MTAwOVowEjEQMA4GA1UEAwwHbWFzdGVyMTBZMBMGByqGSM49AgEGCCqGSM49AwEH
A0IABI2mv6c7YCGjb4n86WiMWDdnblsz0H8aXViNQnMMj4ZW3SYhFCzzD6+8eGJE
HEBL0xfTDJdu8JaIyrblMH+zKHejZzBlMB0GA1UdDgQWBBQ1g/HRTjuIJ4IldOyC
LdipT+2pnjAfBgNVHSMEGDAWgBQ1g/HRTjuIJ4IldOyCLdipT+2pnjAYBgNVHREE
ETAPggdtYXN0ZXIxhwTAAAIKMAkGA1UdEwQCMAAwCgYIKoZIzj0EAwIDSAAwRQIg
SWbok83E4QsMQ0FC+PYGqe4tCnXER2UcjsGFUSdGBB0CIQDrSEZ7cArmSRcj0omD
k3GmMIfhZbi9EgiU0l5qPOxogg==
-----END CERTIFICATE-----'
write usr/sbin/haproxy '#!/bin/sh' 'if grep -q bogus etc/haproxy/haproxy.cfg; then echo "[ALERT] unknown keyword"; exit 1; fi'
chmod +x usr/sbin/haproxy

process 10 /usr/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/gone.conf --kubeconfig=/etc/kubernetes/kubelet.conf --config /var/lib/kubelet/config.yaml
process 11 /usr/sbin/haproxy -f /etc/haproxy/haproxy.cfg
process 12 etcd --peer-cert-file=/pki/peer.pem --initial-advertise-peer-urls=https://192.0.2.10:2380
unit kubelet MainPID=10 ActiveState=active UnitFileState=enabled
unit haproxy MainPID=11 ActiveState=active UnitFileState=enabled
unit containerd MainPID=0 ActiveState=active UnitFileState=disabled WantedBy=kubelet.service
unit once MainPID=0 ActiveState=inactive UnitFileState=enabled WantedBy=multi-user.target Type=oneshot RemainAfterExit=no ConditionTimestampMonotonic=7

# Moves the settings of kubelet and etcd to Kubespray's files. kubeadm's files remain, but are unused.
like_kubespray() {
  rm etc/kubernetes/manifests/etcd.yaml
  write kubelet.environment 'EnvironmentFiles=/etc/kubernetes/kubelet.env (ignore_errors=yes)'
  write etc/kubernetes/kubelet.env 'KUBE_LOG_LEVEL="--v=2"' $'KUBELET_ARGS="--kubeconfig=/etc/kubernetes/kubelet.conf \\' \
    '--config=/etc/kubernetes/kubelet-config.yaml "'
  write etc/kubernetes/kubelet-config.yaml 'maxPods: 110'
  write etcd.environment 'EnvironmentFiles=/etc/etcd.env (ignore_errors=no)'
  write etc/etcd.env '#ETCD_DEBUG=true' ETCD_ELECTION_TIMEOUT=5000 'ETCD_INITIAL_CLUSTER_TOKEN="hunter2"' ETCDCTL_KEY=/admin.pem
}

systemctl() {
  case $* in
  is-enabled*) [ -e "$3.environment" ] ;;
  *Environment,*) cat "${4%.service}.environment" ;;
  *) sed '$d' units ;;
  esac
}

static_pod_pid() { echo 12; }
iptables-save() { cat firewall; }
journalctl() { :; }

ip() {
  case $* in
  *address*) echo '2: eth0 inet 192.0.2.10/24 scope global eth0' ;;
  *route*) echo '10.244.1.0/24 via 192.0.2.20 dev eth0' ;;
  esac
}

curl() {
  case $* in
  *.30:2380/version*) echo 0.000000 ;;
  */version*) echo 0.000300 ;;
  *) echo '{"header":{"member_id":"10"}, "members":[{"ID":"10", "name":"master1", "peerURLs":["https://192.0.2.10:2380"]},
    {"ID":"20", "name":"master2", "peerURLs":["https://192.0.2.20:2380"]}, {"ID":"30", "peerURLs":["https://192.0.2.30:2380"], "isLearner":true}]}' ;;
  esac
}

# Report only /run as a tmpfs, regardless of where the fake root is stored.
stat() {
  if [ "$1" != --file-system ]; then
    command stat "$@"
    return
  fi
  printf '%s\n' "${@:4}" | sed -E 's#^\./run/#tmpfs &#; t; s/^/ext4 /'
}
