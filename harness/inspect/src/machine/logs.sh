#!/usr/bin/env bash
# Prints the logs of the last SECONDS: logs.sh SECONDS NAMESPACE...
# Fields are separated by tabs. This changes nothing.
shopt -s nullglob
exec 2> /dev/null
since=$(($(date +%s) - $1))
shift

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
