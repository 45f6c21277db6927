#!/usr/bin/env bash
# Waits until Quorate has exited, however that happened, and ends the processes that it left behind.
# Usage: reaper.sh VARIABLE=VALUE
#
# Quorate holds the other end of stdin, and writes the path of each ssh control socket to it. Its
# commands have the variable in their environment. Daemons in a session of their own, such as
# VirtualBox's server, are meant to stay, unless a confined command started them.
marker=$1
mapfile -t sockets

# Usage: read_stat PID. Sets `group` and `session`.
read_stat() {
  local stat
  stat=$(< "/proc/$1/stat") && read -r _ _ group session _ <<< "${stat##*) }"
}

read_stat $$
own_session=$session
# A process may start another while it is being killed, so look again.
for _ in 1 2 3; do
  while IFS=/ read -r _ _ pid _; do
    read_stat "$pid" || continue
    if [[ $session == "$own_session" ]] || grep --quiet --null-data ^QUORATE_CONFINED= "/proc/$pid/environ"; then
      kill -KILL -- "-$group"
    fi
  done < <(grep --files-with-matches --null-data --line-regexp --fixed-strings "$marker" /proc/[0-9]*/environ)
done

# Another Quorate process may share a connection, so let its running commands finish.
for socket in "${sockets[@]}"; do
  if [[ -S $socket ]]; then ssh -F /dev/null -S "$socket" -O stop machine; fi
done
