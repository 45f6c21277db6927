#!/usr/bin/env bash
# Kills all processes of a program.
# Usage: kill-process.sh NAME
name=$1

# Matches both the command line and the process name: the kernel truncates names to 15 characters,
# and programs such as nginx overwrite their command line.
find_processes() {
  local named pid program
  named=$(pgrep --full "^([^ ]*/)?${name//./\\.}( |\$)") && echo "$named"
  for pid in $(ps -e -o pid=,stat=,comm= | awk -v name="${name:0:15}" '$2 !~ /^Z/ && $3 == name && NF == 3 { print $1 }'); do
    [[ ${#name} -ge 15 && $(readlink "/proc/$pid/exe") != */"$name"?(' (deleted)') ]] || echo "$pid"
    # The process may have been started through a symlink with another name.
    for program in $named; do [[ ! /proc/$pid/exe -ef /proc/$program/exe ]] || echo "$pid"; done
  done
  find_scripts
}
# A script with `#!/usr/bin/env` runs under its interpreter's name. Comparing with the shebang line
# excludes other programs that have the file as an argument, such as an editor.
find_scripts() {
  local pid words script line
  for pid in $(pgrep --full "^[^ ]+ ([^ ]*/)?${name//./\\.}( |\$)"); do
    mapfile -d '' words < "/proc/$pid/cmdline" || continue
    script=${words[1]-}
    [[ $script == /* ]] && script=/proc/$pid/root$script || script=/proc/$pid/cwd/$script
    if [ -f "$script" ] && read -r line < "$script" && [[ $line == '#!'*[/\ ]"${words[0]##*/}" ]]; then echo "$pid"; fi
  done 2> /dev/null
}
own=$BASHPID
mapfile -t pids < <(find_processes | sort -nu | grep -vx -e "$$" -e "$own" || true)
[ "${#pids[@]}" -gt 0 ] || fail "no $name process is running on this machine"
kill -KILL "${pids[@]}"
for _ in $(seq 100); do
  # A killed process may stay as a zombie until its parent reads its exit status.
  ps -o stat= -p "$(IFS=,; echo "${pids[*]}")" | grep -qv '^Z' || { echo "killed $name (pid ${pids[*]})"; exit 0; }
  sleep 0.1
done
fail "$name (pid ${pids[*]}) is still running after SIGKILL"
