#!/usr/bin/env bash
# Adds a non-persistent address to the load balancer, and binds HAProxy's statistics page to it.
set -euo pipefail
if [ "$(cat /proc/sys/net/ipv4/ip_nonlocal_bind)" != 0 ]; then
  echo 'ip_nonlocal_bind is on, so this misconfiguration would have no effect' >&2
  exit 1
fi
address=${IP_MASTER1%.*}.222
ip address add "$address/32" dev lo
cat >>/etc/haproxy/haproxy.cfg <<END

listen monitoring
    bind $address:8404
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
    stats enable
    stats uri /
END
haproxy -c -f /etc/haproxy/haproxy.cfg
systemctl restart haproxy
sleep 3
systemctl is-active haproxy
