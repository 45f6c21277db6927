#!/usr/bin/env bash
# Starts HAProxy and waits until it listens: balancer.sh PORT
set -euo pipefail
haproxy -c -f /etc/haproxy/haproxy.cfg
# Folders that exist on the user's balancer. The check does not miss them, but HAProxy would not start.
awk '$1 == "chroot" { print $2 } $1 " " $2 == "stats socket" && $3 ~ /^\// { sub("/[^/]*$", "", $3); print $3 }' /etc/haproxy/haproxy.cfg |
  while read -r folder; do mkdir -p "$folder"; done
systemctl enable --quiet haproxy
systemctl restart haproxy
for _ in $(seq 50); do
  if ss -Hltn "sport = :$1" | grep -q .; then exit 0; fi
  sleep 0.1
done
echo "HAProxy does not listen on port $1" >&2
exit 1
