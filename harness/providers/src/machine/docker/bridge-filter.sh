#!/usr/bin/env bash
# Loads br_netfilter, which network plugins such as Flannel need. Each machine turns it on for itself, and the bridges of the host work as before.
set -euo pipefail
[ ! -e /proc/sys/net/bridge ] || exit 0
PATH=$PATH:/usr/sbin:/sbin modprobe br_netfilter
tee /proc/sys/net/bridge/bridge-nf-call-* <<< 0
