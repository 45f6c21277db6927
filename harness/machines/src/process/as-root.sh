#!/usr/bin/env bash
# Runs a program as root on this host, for a user who is not root: as-root.sh PROGRAM ARGUMENT...
#
# Whoever can use Docker can become root, and needs no sudo. The program gets no input and none of the user's variables.
set -euo pipefail

docker=(docker --host unix:///var/run/docker.sock)
image=quorate/root

"${docker[@]}" version > /dev/null 2>&1 || exec sudo -n "$@"

# The image has nothing but links to the programs of the host, so that it can run `chroot`.
if ! "${docker[@]}" image inspect "$image" > /dev/null 2>&1; then
  links=$(mktemp -d)
  ln -s /host/{bin,lib,lib64,sbin,usr} "$links"
  tar -c -C "$links" . | "${docker[@]}" import - "$image" > /dev/null
  rm -r "$links"
fi

# When this script is killed, Docker closes the input of the container. The program must not outlive that.
# shellcheck disable=SC2016 # expands in the container
supervisor='
  trap "exit 143" TERM INT
  exec 3<&0
  { cat <&3; kill $$; } > /dev/null 2>&1 &
  "$@" < /dev/null 3<&- &
  wait $!'

# A pipe that is also open for writing never ends.
exec "${docker[@]}" run --rm --interactive --log-driver none --volume /:/host --network host --userns host \
  --cap-add NET_ADMIN --cap-add SYS_ADMIN --security-opt apparmor=unconfined --security-opt seccomp=unconfined \
  --security-opt label=disable "$image" chroot /host bash -c "$supervisor" bash "$@" <> <(:)
