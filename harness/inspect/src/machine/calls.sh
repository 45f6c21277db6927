#!/usr/bin/env bash
# Prints the status of HAProxy's backends, then samples unanswered connections for SECONDS.
# Read-only. Lines may repeat. See records.rs for the output format.
# Usage: calls.sh SECONDS
exec 2> /dev/null

backends() {
  local socket=/run/haproxy-master.sock
  [ -S "$socket" ] || return 0
  timeout 2 nc -N -U "$socket" <<< '@1 show stat' | awk -F , -v OFS='\t' '
    NR == 1 { for (i = 1; i <= NF; i++) column[$i] = i }
    NR > 1 && $column["addr"] ~ /:/ { print "backend", $column["addr"], $column["status"] }'
}

# Prints the peer, PID and process name of each connection that is in SYN-SENT or retransmitting.
unanswered() { # TABLE...: each network namespace's TCP socket table in /proc
  local pid previous=''
  # `ss --processes` scans every process, so run it only in namespaces with a matching connection.
  grep --files-with-matches --extended-regexp ':[0-9A-F]{4} (02 |01 [0-9A-F:]{17} 01:[0-9A-F]{8} 0*[1-9A-F])' "$@" | while IFS=/ read -r _ _ pid _; do
    [ "$pid" = "$previous" ] || nsenter --target "$pid" --net ss --no-header --tcp --numeric --processes --options state syn-sent state established
    previous=$pid
  done | sed -nE '/^SYN-SENT|timer:\(on,[^,]*,[1-9]/s/.*[ :]([0-9.]+)\]?(:[0-9]+) +users:\(\("([^"]*)",pid=([0-9]+).*/\1\2 \4 \3/p'
}

backends
tables=()
for pid in $(lsns --type net --noheadings --raw --output PID); do tables+=("/proc/$pid/net/tcp"{,6}); done
SECONDS=0
while :; do
  unanswered "${tables[@]}" | while read -r to pid program; do
    groups='' pod=''
    read -rd '' groups < "/proc/$pid/cgroup"
    [[ $groups =~ pod([0-9a-f_-]{32,36}) ]] && pod=${BASH_REMATCH[1]//_/-}
    printf 'call\t%s\t%s\t%s\n' "$program" "$pod" "$to"
  done
  ((SECONDS < $1)) || break
  sleep 0.5
done
