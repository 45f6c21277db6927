#!/usr/bin/env bash
# Comments out every HAProxy backend server except master1.
set -euo pipefail
file=/etc/haproxy/haproxy.cfg
sed -i -E "/^ *server /{/ $IP_MASTER1:6443/!s/^( *)/\\1# /}" "$file"
[ "$(grep -cE '^ *server ' "$file")" = 1 ]
haproxy -c -f "$file"
systemctl restart haproxy
sleep 3
systemctl is-active haproxy
