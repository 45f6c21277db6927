#!/usr/bin/env bash
# Enables an etcd service with the default ports, but does not start it.
set -euo pipefail
/usr/bin/etcd --version
cat >/etc/systemd/system/etcd.service <<END
[Unit]
Description=etcd - highly-available key value store
After=network.target
Before=kubelet.service

[Service]
Type=notify
StateDirectory=etcd-default
StateDirectoryMode=0700
ExecStart=/usr/bin/etcd --data-dir /var/lib/etcd-default --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
Restart=on-failure

[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
SYSTEMCTL_SKIP_SYSV=1 systemctl enable etcd
