#!/usr/bin/env bash
# Installs a persistent firewall rule that allows only master1 to reach this machine's etcd peer
# port.
set -euo pipefail
iptables=$(command -v iptables)
cat >/etc/systemd/system/firewall.service <<END
[Unit]
Description=Firewall
Before=kubelet.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=$iptables --wait --insert INPUT ! --in-interface lo ! --source $IP_MASTER1 --protocol tcp --dport 2380 --jump DROP

[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable --now firewall
iptables --wait --list-rules INPUT | grep -F 2380
