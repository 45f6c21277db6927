#!/usr/bin/env bash
# Loads br_netfilter, which network plugins such as Flannel need, but disables it for the host's own
# bridges. Each machine enables it in its own network namespace.
set -euo pipefail
[ ! -e /proc/sys/net/bridge ] || exit 0
PATH=$PATH:/usr/sbin:/sbin modprobe br_netfilter
tee /proc/sys/net/bridge/bridge-nf-call-* <<< 0
