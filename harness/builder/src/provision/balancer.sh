#!/usr/bin/env bash
# Checks the configuration of a balancer, starts it, and waits until it listens: balancer.sh haproxy|nginx PORT
set -euo pipefail
program=$1 port=$2
case $program in
haproxy)
  haproxy -c -f /etc/haproxy/haproxy.cfg
  # Directories that exist on the user's balancer. The check does not miss them, but HAProxy would not start.
  awk '$1 == "chroot" { print $2 } $1 " " $2 == "stats socket" && $3 ~ /^\// { sub("/[^/]*$", "", $3); print $3 }' /etc/haproxy/haproxy.cfg |
    while read -r directory; do mkdir -p "$directory"; done
  ;;
nginx)
  # Files from Red Hat systems and from the official image contain `user nginx`, which Debian does not create.
  id nginx &> /dev/null || useradd --system --user-group nginx
  nginx -t
  ;;
esac
# Do not enable its init script too: that causes more reloads of systemd.
SYSTEMCTL_SKIP_SYSV=1 systemctl enable --quiet "$program"
systemctl restart "$program"
for _ in $(seq 50); do
  if ss -Hltn "sport = :$port" | grep -q .; then exit 0; fi
  sleep 0.1
done
echo "$program does not listen on port $port" >&2
exit 1
