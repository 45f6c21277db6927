#!/usr/bin/env bash
# Prints the last SECONDS of the journal for the kernel, systemd and the cluster's services. The
# rest is excluded, because it includes the commands that users ran with sudo.
# Usage: journal.sh SECONDS
set -euo pipefail
services='kubelet|containerd|crio|docker|cri-docker|etcd|k0s.*|k3s.*|rke2-.*|haproxy|keepalived|nginx|chronyd?|systemd-.*'
ours='quorate-.*|pod-routes|one-network'
mapfile -t units < <(journalctl --field _SYSTEMD_UNIT | grep -Ex "($services|$ours)\.service")
journalctl --no-pager --output short-iso-precise --since "-$1s" \
  _TRANSPORT=kernel + _PID=1 + _SYSTEMD_UNIT=init.scope "${units[@]/#/_SYSTEMD_UNIT=}"
