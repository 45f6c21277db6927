#!/usr/bin/env bash
# Prints what HAProxy thinks of its servers, the logs of the last SECONDS, and the connections that get no answer:
# activity.sh SECONDS SAMPLES NAMESPACE...
# Fields are separated by tabs. This changes nothing.
shopt -s nullglob
since=$(($(date +%s) - $1)) samples=$2
shift 2

backends() {
  local socket=/run/haproxy-master.sock
  [ -S "$socket" ] || return 0
  timeout 2 nc -N -U "$socket" <<< '@1 show stat' | awk -F , -v OFS='\t' '
    NR == 1 { for (i = 1; i <= NF; i++) column[$i] = i }
    NR > 1 && $column["addr"] ~ /:/ { print "backend", $column["addr"], $column["status"] }'
}

logs() {
  local namespace unit file container from
  printf 'now\t%s\n' "$(date --iso-8601=seconds)"
  for unit in containerd crio etcd haproxy keepalived kubelet nginx; do
    journalctl --quiet --output short-iso --since "@$since" "_SYSTEMD_UNIT=$unit.service" | tail -n 1000 | sed -nE "s/^([0-9][^ ]*) [^:]*: /log\t$unit\t\1\t/p"
  done
  from=$(date --date "@$since" +%FT%T)
  for namespace; do
    # shellcheck disable=SC2231 # it may be a pattern
    for file in /var/log/pods/${namespace}_*/*/*.log; do
      container=${file%/*}
      tail -n 1000 "$file" | awk -v from="$from" -v name="${container##*/}" '$1 >= from { time = $1; sub(/^[^ ]* [^ ]* [^ ]* /, ""); print "log\t" name "\t" time "\t" $0 }'
    done
  done
}

# Prints the peer, the program and its id for each connection that is being opened, or has to repeat its packets.
unanswered() {
  local pid
  for pid in $(lsns --type net --noheadings --output PID); do
    nsenter --target "$pid" --net ss --no-header --tcp --numeric --processes --options state syn-sent state established
  done | sed -nE '/^SYN-SENT|timer:\(on,[^,]*,[1-9]/s/.*[ :]([0-9.]+)\]?(:[0-9]+) +users:\(\("([^"]*)",pid=([0-9]+).*/\1\2 \4 \3/p'
}

calls() {
  local to pid program
  for _ in $(seq "$samples"); do
    unanswered | sort --unique | while read -r to pid program; do
      printf 'call\t%s\t%s\t%s\n' "$program" "$(grep -oPm 1 'pod\K[0-9a-f_-]{32,36}' "/proc/$pid/cgroup" | head -n 1 | tr _ -)" "$to"
    done
    sleep 0.5
  done | sort --unique
}

{ backends; logs "$@"; calls; } 2> /dev/null
