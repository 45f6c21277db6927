#!/usr/bin/env bash
# Starts the program of a client's pod once more inside that pod, as `kubectl exec` would: in-pod.sh APPLICATION HOST PORT
# The API is not involved, because a fault may cut this node off from it. Exits with 255 if there is no such pod.
set -uo pipefail
while read -r environment; do
  process=${environment%/environ}
  # The first process of a container has the id 1 there.
  if grep -qsP '^NSpid:.*\t1$' "$process/status"; then found=$process; fi
done < <(grep -lsxz "QUORATE_CLIENT=$1" /proc/[0-9]*/environ)
if [ -z "${found:-}" ]; then
  echo "its pod does not run" >&2
  exit 255
fi
mapfile -d '' variables < "$found/environ" && mapfile -d '' words < "$found/cmdline" || exit 255
read -r user group < <(awk '/^[UG]id:/ { printf "%s ", $2 } END { print "" }' "$found/status") || exit 255
nsenter=$(command -v nsenter) || exit
# A program that hangs would not notice the end of its input, so it is killed then.
(
  # Passwords must not appear in a command line.
  mapfile -t inherited < <(compgen -e)
  export -n "${inherited[@]}"
  export -- "${variables[@]}" HOST="$2" PORT="$3" 2> /dev/null
  exec "$nsenter" --target "${found#/proc/}" --mount --uts --ipc --net --pid --root --wd --setuid "$user" --setgid "$group" -- "${words[@]}"
) < <(cat 2> /dev/null; kill -KILL 0)
status=$?
grep -qsxz "QUORATE_CLIENT=$1" "$found/environ" || exit 255
exit $((status == 255 ? 1 : status))
