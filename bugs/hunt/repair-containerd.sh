#!/bin/sh
# Works around containerd#8197. Otherwise, a search would keep finding it when a machine loses power twice.
set -eu
mkdir -p /etc/systemd/system/containerd.service.d
cat > /etc/systemd/system/containerd.service.d/empty-results.conf << 'UNIT'
[Service]
ExecStartPre=-find /var/lib/cni/results -type f -empty -delete
UNIT
sync --file-system /etc/systemd /var
