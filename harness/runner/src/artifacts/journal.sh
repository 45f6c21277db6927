#!/usr/bin/env bash
# Prints what the kernel, systemd and the services of a cluster have logged in the last SECONDS: journal.sh SECONDS
# The rest of the journal is not needed, and has the commands that people ran with sudo.
set -euo pipefail
services='kubelet|containerd|crio|docker|cri-docker|etcd|k0s.*|k3s.*|rke2-.*|haproxy|keepalived|nginx|chronyd?|systemd-.*'
ours='quorate-.*|pod-routes|one-network'
mapfile -t units < <(journalctl --field _SYSTEMD_UNIT | grep -Ex "($services|$ours)\.service")
journalctl --no-pager --output short-iso-precise --since "-$1s" \
  _TRANSPORT=kernel + _PID=1 + _SYSTEMD_UNIT=init.scope "${units[@]/#/_SYSTEMD_UNIT=}"
