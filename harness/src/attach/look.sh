#!/usr/bin/env bash
# Describes a machine, one fact a line, and changes nothing: look.sh KUBECONFIG...
set -uo pipefail
echo "host $(hostname | tr '[:upper:]' '[:lower:]')"
ip -o -4 address show scope global | awk '{ print "address", $4 }'
for unit in haproxy nginx k3s k3s-agent rke2-server rke2-agent k0scontroller k0sworker; do
  if systemctl is-active --quiet "$unit" 2> /dev/null; then echo "runs $unit"; fi
done
# These may be units or static pods.
for process in etcd kubelet keepalived kube-vip; do
  if pgrep -x "$process" > /dev/null; then echo "runs $process"; fi
done
pgrep --full --list-full 'kube-apiserver .*--secure-port=' | sed -n 's/.*--secure-port=\([0-9]*\).*/api-port \1/p'
if [ -e /etc/etcd.env ]; then echo "has etcd.env"; fi
for file in "$@"; do
  if [ -e "$file" ]; then echo "has $file"; fi
done
