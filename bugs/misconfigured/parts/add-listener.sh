#!/usr/bin/env bash
# Gives the balancer a second address by hand, and lets HAProxy serve its statistics there.
set -euo pipefail
if [ "$(cat /proc/sys/net/ipv4/ip_nonlocal_bind)" != 0 ]; then
  echo 'ip_nonlocal_bind is on, so this mistake would do no harm' >&2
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
