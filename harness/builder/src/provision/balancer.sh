#!/usr/bin/env bash
# Validates a proxy's configuration, starts the proxy, and waits until it is listening.
# Usage: balancer.sh haproxy|nginx PORT
set -euo pipefail
program=$1 port=$2
case $program in
haproxy)
  haproxy -c -f /etc/haproxy/haproxy.cfg
  # Create the chroot and socket directories. `haproxy -c` does not check for them, but HAProxy
  # cannot start without them.
  awk '$1 == "chroot" { print $2 } $1 " " $2 == "stats socket" && $3 ~ /^\// { sub("/[^/]*$", "", $3); print $3 }' /etc/haproxy/haproxy.cfg |
    while read -r directory; do mkdir -p "$directory"; done
  ;;
nginx)
  # Configurations from Red Hat systems and the official image use `user nginx`, which Debian lacks.
  id nginx &> /dev/null || useradd --system --user-group nginx
  nginx -t
  ;;
esac
# Skip the SysV init script, because enabling it triggers extra systemd reloads.
SYSTEMCTL_SKIP_SYSV=1 systemctl enable --quiet "$program"
systemctl restart "$program"
for _ in $(seq 50); do
  if ss -Hltn "sport = :$port" | grep -q .; then exit 0; fi
  sleep 0.1
done
echo "$program is not listening on port $port" >&2
exit 1
