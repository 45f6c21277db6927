#!/usr/bin/env bash
# Prints what HAProxy thinks of its servers, and for SECONDS the connections that get no answer: calls.sh SECONDS
# Fields are separated by tabs, and lines may repeat. This changes nothing.
exec 2> /dev/null

backends() {
  local socket=/run/haproxy-master.sock
  [ -S "$socket" ] || return 0
  timeout 2 nc -N -U "$socket" <<< '@1 show stat' | awk -F , -v OFS='\t' '
    NR == 1 { for (i = 1; i <= NF; i++) column[$i] = i }
    NR > 1 && $column["addr"] ~ /:/ { print "backend", $column["addr"], $column["status"] }'
}

# Prints the peer, the process id and the program for each connection that is being opened, or has to repeat its packets.
unanswered() { # PID...: one process of each network namespace
  local pid
  for pid; do
    nsenter --target "$pid" --net ss --no-header --tcp --numeric --processes --options state syn-sent state established
  done | sed -nE '/^SYN-SENT|timer:\(on,[^,]*,[1-9]/s/.*[ :]([0-9.]+)\]?(:[0-9]+) +users:\(\("([^"]*)",pid=([0-9]+).*/\1\2 \4 \3/p'
}

backends
mapfile -t namespaces < <(lsns --type net --noheadings --raw --output PID)
SECONDS=0
while :; do
  unanswered "${namespaces[@]}" | sort --unique | while read -r to pid program; do
    printf 'call\t%s\t%s\t%s\n' "$program" "$(grep -oPm 1 'pod\K[0-9a-f_-]{32,36}' "/proc/$pid/cgroup" | head -n 1 | tr _ -)" "$to"
  done
  ((SECONDS < $1)) || break
  sleep 0.5
done
