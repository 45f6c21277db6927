#!/usr/bin/env bash
# Runs a command as root on this host: as-root.sh VARIABLE,... PROGRAM ARGUMENT...
#
# Uses Docker if available, and sudo otherwise. The command has no stdin and inherits only the
# listed variables. Set QUORATE_CAPABILITY to add a capability such as SYS_MODULE. Requires
# root-image.sh.
set -euo pipefail

docker=(docker --host unix:///var/run/docker.sock)
variables=$1
shift

"${docker[@]}" version > /dev/null 2>&1 || exec sudo -n ${variables:+"--preserve-env=$variables"} "$@"

create_root_image "${docker[@]}"
options=(${QUORATE_CAPABILITY:+"--cap-add=$QUORATE_CAPABILITY"})
for name in ${variables//,/ }; do options+=(--env "$name"); done

# If this script is killed, Docker closes the container's stdin. The supervisor then exits too.
# shellcheck disable=SC2016 # expands in the container
supervisor='
  trap "exit 143" TERM INT
  exec 3<&0
  { cat <&3; kill $$; } > /dev/null 2>&1 &
  "$@" < /dev/null 3<&- &
  wait $!'

# Opening the pipe read-write keeps it from reaching EOF while this process is alive.
exec "${docker[@]}" run --rm --label quorate.root --interactive --log-driver none --volume /:/host --network host --userns host \
  --cap-add NET_ADMIN --cap-add SYS_ADMIN --security-opt apparmor=unconfined --security-opt seccomp=unconfined \
  --security-opt label=disable "${options[@]}" quorate/root chroot /host bash -c "$supervisor" bash "$@" <> <(:)
