#!/usr/bin/env bash
# Connects standard input and output to a server, from this machine: tunnel.sh HOST PORT SECONDS RESOLV_CONF
# Gives up if the server has not accepted the connection within SECONDS.

# Prints one of the addresses of a host. The machine itself does not use the cluster's DNS.
resolve() {
  [[ -n $2 && $1 == *[a-z]* ]] || { echo "$1" && return; }
  # shellcheck disable=SC2016 # the inner shell expands it
  echo "$2" |
    unshare --mount sh -c 'mount -t tmpfs none /etc && cat > /etc/resolv.conf && getent ahostsv4 "$0"' "$1" |
    awk '{ print $1 }' | shuf -n 1
}
relay() {
  { sleep "$3" && kill "$own"; } < /dev/null > /dev/null 2>&1 &
  local timer=$!
  exec 3<> "/dev/tcp/$(resolve "$1" "$4")/$2"
  local status=$?
  kill "$timer"
  wait "$timer"
  [ "$status" = 0 ] || return
  cat <&3 &
  cat <&0 >&3 &
  wait -n
  jobs -p | xargs kill 2> /dev/null
}
# In a process of its own, because ssh would report a signal like a lost connection to the machine.
(own=$BASHPID && relay "$@")
exit 0
