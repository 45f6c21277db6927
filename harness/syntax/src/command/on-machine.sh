#!/usr/bin/env bash
# Runs a user command on a machine. Quorate prepends two variables: `text` holds the command, and
# `files` holds alternating paths and contents.
# shellcheck disable=SC2154 # Quorate sets `text` and `files`
directory=''

copy_files() {
  local index path
  for ((index = 0; index < ${#files[@]}; index += 2)); do
    path=$directory/${files[index]}
    mkdir -p "${path%/*}" && printf '%s' "${files[index + 1]}" > "$path" && chmod +x "$path" && [ -x "$path" ] || return
  done
}
remove_files() {
  [ -z "$directory" ] || rm -rf --one-file-system "$directory"
  directory=''
}

if [ "${#files[@]}" != 0 ]; then
  # Prefer tmpfs, because the disk may be full or slow. Skip directories that are mounted noexec.
  for parent in /run /dev/shm /tmp /var/lib; do
    directory=$(mktemp --directory "$parent/quorate-files.XXXXXX") && copy_files && break
    remove_files
  done 2> /dev/null
  [ -n "$directory" ] || { echo "cannot copy the command's files: no temporary directory on this machine is writable and executable" >&2; exit 126; }
  # Background processes inherit this pipe, so the files are removed only after the last one exits.
  exec 9> >(exec &> /dev/null && cat && remove_files)
  cd "$directory" || exit 126
fi

# ssh waits for every process that holds its output open, so the command writes to a relay instead.
exec 3> >(exec cat)
relay=$!
# Pass the command on stdin. As an argument, it would match its own `pgrep --full`.
run() { bash -c 'eval "$(cat)" < /dev/null' bash >&3 2>&3 3>&-; }
printf '%s' "$text" | run
status=$?
exec 3>&-

deadline=$((SECONDS + 5))
while kill -0 "$relay"; do
  ((SECONDS <= deadline)) || kill "$relay"
  sleep 0.01
done 2> /dev/null
exit "$status"
