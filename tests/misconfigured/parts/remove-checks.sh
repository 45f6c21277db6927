#!/usr/bin/env bash
# Removes HAProxy's health checks. This runs after provisioning, because the masters could not have
# joined without the checks.
set -euo pipefail
sed --in-place '/check/d' /etc/haproxy/haproxy.cfg
systemctl restart haproxy
