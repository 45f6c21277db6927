#!/usr/bin/env bash
# Connects standard input and output to a server, from this machine: tunnel.sh HOST PORT SECONDS
# Gives up if the server has not accepted the connection within SECONDS.
relay() {
  { sleep "$3" && kill "$own"; } < /dev/null > /dev/null 2>&1 &
  local timer=$!
  exec 3<> "/dev/tcp/$1/$2"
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
