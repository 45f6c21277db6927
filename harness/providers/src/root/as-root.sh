#!/usr/bin/env bash
# Runs a program as root on this host, for a user who is not root: as-root.sh VARIABLE,... PROGRAM ARGUMENT...
#
# This uses Docker if it can, and sudo otherwise. The program has no standard input, and inherits only the listed variables.
# Set QUORATE_CAPABILITY if it needs an extra capability, such as SYS_MODULE. Load root-image.sh first.
set -euo pipefail

docker=(docker --host unix:///var/run/docker.sock)
variables=$1
shift

"${docker[@]}" version > /dev/null 2>&1 || exec sudo -n ${variables:+"--preserve-env=$variables"} "$@"

create_root_image "${docker[@]}"
options=(${QUORATE_CAPABILITY:+"--cap-add=$QUORATE_CAPABILITY"})
for name in ${variables//,/ }; do options+=(--env "$name"); done

# When this script is killed, Docker closes the input of the container. The program must not outlive that.
# shellcheck disable=SC2016 # expands in the container
supervisor='
  trap "exit 143" TERM INT
  exec 3<&0
  { cat <&3; kill $$; } > /dev/null 2>&1 &
  "$@" < /dev/null 3<&- &
  wait $!'

# A pipe that is also open for writing never ends.
exec "${docker[@]}" run --rm --label quorate.root --interactive --log-driver none --volume /:/host --network host --userns host \
  --cap-add NET_ADMIN --cap-add SYS_ADMIN --security-opt apparmor=unconfined --security-opt seccomp=unconfined \
  --security-opt label=disable "${options[@]}" quorate/root chroot /host bash -c "$supervisor" bash "$@" <> <(:)
