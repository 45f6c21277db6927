#!/usr/bin/env bash
# Creates a resolv.conf in /run, as systemd-resolved would, and points kubelet to it. Nothing recreates it after a reboot.
set -euo pipefail
config=/var/lib/kubelet/config.yaml
new=/run/systemd/resolve/resolv.conf
if grep -F -- --resolv-conf /var/lib/kubelet/kubeadm-flags.env /etc/default/kubelet; then exit 1; fi
old=/etc/resolv.conf
if grep -q '^resolvConf:' "$config"; then old=$(sed -n 's/^resolvConf: *//p' "$config" | tr -d '"'); fi
mkdir -p "${new%/*}"
cat "${old:-/dev/null}" >"$new"
sed -i -e '/^resolvConf:/d' -e "/^kind: KubeletConfiguration/a resolvConf: $new" "$config"
grep -Fx "resolvConf: $new" "$config"
systemctl restart kubelet
sleep 10
systemctl is-active kubelet
