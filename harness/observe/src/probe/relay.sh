#!/usr/bin/env bash
# Connects standard input and output to a server on this machine: relay.sh ADDRESS PORT
# Prints one byte before all others: `+` if the server accepts the connection, and `-` if nothing listens on the port.
export LC_ALL=C
for address in 127.0.0.1 "$1"; do
  if error=$({ : <> "/dev/tcp/$address/$2"; } 2>&1); then
    exec 3<> "/dev/tcp/$address/$2" || exit
    printf +
    cat <&3 &
    cat <&0 >&3 &
    wait -n
    jobs -p | xargs kill 2> /dev/null
    exit 0
  fi
  [[ $error == *'Connection refused'* ]] || exit 1
done
printf -- -
