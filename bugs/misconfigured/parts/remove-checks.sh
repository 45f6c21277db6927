#!/usr/bin/env bash
# Removes the health checks of HAProxy. Without them, the masters could not have joined.
set -euo pipefail
sed --in-place '/check/d' /etc/haproxy/haproxy.cfg
systemctl restart haproxy
