#!/usr/bin/env bash
# Saves a FORWARD DROP policy that is loaded at boot. Until then, the machine still forwards
# packets.
set -euo pipefail
restore=$(command -v iptables-restore)
mkdir -p /etc/iptables
cat >/etc/iptables/rules.v4 <<END
*filter
:INPUT ACCEPT [0:0]
:FORWARD DROP [0:0]
:OUTPUT ACCEPT [0:0]
COMMIT
END
cat >/etc/systemd/system/netfilter-persistent.service <<END
[Unit]
Description=netfilter persistent configuration
Before=kubelet.service pod-routes.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=$restore --wait --noflush /etc/iptables/rules.v4

[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable netfilter-persistent
iptables --wait --policy FORWARD ACCEPT
