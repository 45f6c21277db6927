#!/usr/bin/env bash
# Runs a command of the user's on a machine. Quorate sets `text` to the command, and `files` to pairs of a path and a text.
# shellcheck disable=SC2154 # these two variables
folder=''

copy_files() {
  local index path
  for ((index = 0; index < ${#files[@]}; index += 2)); do
    path=$folder/${files[index]}
    mkdir -p "${path%/*}" && printf '%s' "${files[index + 1]}" > "$path" && chmod +x "$path" && [ -x "$path" ] || return
  done
}
remove_files() {
  [ -z "$folder" ] || rm -rf --one-file-system "$folder"
  folder=''
}
trap remove_files EXIT

if [ "${#files[@]}" != 0 ]; then
  # Memory comes first, because the disk may be full or slow. But some of these folders forbid programs.
  for parent in /run /dev/shm /tmp /var/lib; do
    folder=$(mktemp --directory "$parent/quorate-files.XXXXXX") && copy_files && break
    remove_files
  done 2> /dev/null
  [ -n "$folder" ] || { echo "this machine has no room for the files of the command" >&2; exit 126; }
fi

# Sets `holders` to the processes that write to the ssh connection, as this shell does.
find_holders() {
  local process stream
  holders=()
  for stream in fd/1 fd/2; do
    [[ -p /proc/$$/$stream || -S /proc/$$/$stream ]] || continue
    for process in /proc/[0-9]*; do
      if [[ $process/$stream -ef /proc/$$/$stream && $callers != *" ${process##*/} "* ]]; then holders+=("${process##*/}"); fi
    done
  done
}
callers=''
find_holders
callers=" ${holders[*]} "

# If the text were an argument, a `pgrep --full` in it would find its shell.
run() { bash -c 'eval "$(cat)" < /dev/null' bash; }
printf '%s' "${text//QUORATE_FOLDER_OF_COPIES/$folder}" | run
status=$?

# ssh would wait for the background programs that still hold the connection.
deadline=$((SECONDS + 5))
while find_holders && [ "${#holders[@]}" != 0 ]; do
  if ((SECONDS > deadline)); then
    kill -KILL "${holders[@]}"
    echo "Quorate has killed a background program of this command. To keep it, redirect its output with &>" >&2
  fi
  sleep 0.2
done
exit "$status"
