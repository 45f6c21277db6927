#!/usr/bin/env bash
# Prints the status of HAProxy's backends, and the SILENT addresses to which kube-proxy still forwards.
# Then samples unanswered connections for SECONDS. An open connection to a SILENT address counts
# too, because a client that waits for an answer sends nothing.
# Read-only. Lines may repeat. See records.rs for the output format.
# Usage: calls.sh SECONDS SILENT...
exec 2> /dev/null
PATH=$PATH:/usr/sbin:/sbin

backends() {
  local socket=/run/haproxy-master.sock
  [ -S "$socket" ] || return 0
  timeout 2 nc -N -U "$socket" <<< '@1 show stat' | awk -F , -v OFS='\t' '
    NR == 1 { for (i = 1; i <= NF; i++) column[$i] = i }
    NR > 1 && $column["addr"] ~ /:/ { print "backend", $column["addr"], $column["status"] }'
}

# Since Kubernetes 1.36, nftables has a Service's endpoints in one map: `{ 0 : ADDRESS . PORT, ... }`.
dead_targets() { # SILENT...
  { iptables-save --table nat | grep '^-A KUBE-SEP'; nft list table ip kube-proxy; } |
    grep --only-matching --extended-regexp '(--to-destination|dnat( ip)? to|[0-9] :) [0-9.]+' |
    awk -v silent=" $* " 'index(silent, " " $NF " ") && !seen[$NF]++ { print "dead-target\t" $NF }'
}

# conntrack knows the pod behind a cluster IP, and remembers an attempt that its client has given up.
flows() { cat /proc/net/nf_conntrack || conntrack --dump; }

# Prints the TCP sockets of each network namespace, after a line with the UID of its pod.
sockets() {
  local pid groups options
  for pid in $(lsns --type net --noheadings --raw --output PID); do
    groups='' options=()
    read -rd '' groups < "/proc/$pid/cgroup"
    if [[ $groups =~ pod([0-9a-f_-]{32,36}) ]]; then
      echo "namespace ${BASH_REMATCH[1]//_/-}"
    else
      # This option scans every process, so only the machine's own programs are named.
      options=(--processes)
      echo namespace
    fi
    nsenter --target "$pid" --net ss --no-header --tcp --numeric --options "${options[@]}" state listening state syn-sent state established
  done
}

unanswered() { # SILENT...
  { flows; sockets; } | awk -v OFS='\t' -v silent=" $* " '
    function plain(address) { gsub(/[][]|::ffff:/, "", address); return address }
    function port(address) { sub(/.*:/, "", address); return address }
    function host(address) { sub(/:[^:]*$/, "", address); return address }
    $1 == "namespace" { pod = $2; split("", listens); next }
    $1 == "LISTEN" { listens[port($4)]; next }
    $1 == "ESTAB" || $1 == "SYN-SENT" {
      pair = plain($4) " " plain($5)
      server = pair in servers ? servers[pair] : host(plain($5))
      is_waiting = $1 == "SYN-SENT" || /timer:\(on,[^,]*,[1-9]/ || index(silent, " " server " ")
      if (port($4) in listens || !is_waiting) next
      program = match($0, /users:\(\("[^"]*/) ? substr($0, RSTART + 9, RLENGTH - 9) : ""
      print "call", program, pod, pair " " server
      delete attempts[pair]
      next
    }
    match($0, /src=[^ ]+ dst=[^ ]+ sport=[0-9]+ dport=[0-9]+/) {
      split(substr($0, RSTART, RLENGTH), part, /[= ]/)
      pair = part[2] ":" part[6] " " part[4] ":" part[8]
      split(substr($0, RSTART + RLENGTH), reply, /src=/)
      sub(/ .*/, "", reply[2])
      servers[pair] = reply[2]
      # Of UDP, only DNS expects an answer.
      if (/UNREPLIED/ && (/SYN_SENT/ || part[8] == 53)) attempts[pair]
    }
    END { for (pair in attempts) print "call", "", "", pair " " servers[pair] }'
}

backends
(($1 == 0)) || dead_targets "${@:2}"
SECONDS=0
while :; do
  unanswered "${@:2}"
  ((SECONDS < $1)) || break
  sleep 0.5
done
