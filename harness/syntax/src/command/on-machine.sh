#!/usr/bin/env bash
# Runs a command of the user's on a machine. Quorate sets `text` to the command, and `files` to pairs of a path and a text.
# shellcheck disable=SC2154 # these two variables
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
  # Memory comes first, because the disk may be full or slow. But some of these directories forbid programs.
  for parent in /run /dev/shm /tmp /var/lib; do
    directory=$(mktemp --directory "$parent/quorate-files.XXXXXX") && copy_files && break
    remove_files
  done 2> /dev/null
  [ -n "$directory" ] || { echo "this machine has no room for the files of the command" >&2; exit 126; }
  # The background programs of the command inherit this pipe, so the files stay until the last one has ended.
  exec 9> >(exec &> /dev/null && cat && remove_files)
  cd "$directory" || exit 126
fi

# ssh waits for all programs that hold its connection. So the command and its background programs get only a pipe to it.
exec 3> >(exec cat)
relay=$!
# If the text were an argument, a `pgrep --full` in it would find its shell.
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
