#!/usr/bin/env bash
# Runs a command of the user's, which is in `quorate_command`. Its first error ends it, and so does a missing program, even in a condition.
# shellcheck disable=SC2154,SC2317,SC2329 # Quorate sets the variable before this text, and Bash calls the handler
set -e
shopt -s inherit_errexit
trap 'exit 127' USR1
command_not_found_handle() {
  echo "$1: command not found" >&2
  kill -USR1 $$
  return 127
}

# `!` and `if` take any error for "no". But a program that could not run, or whose pipe was closed, has not said that.
# After `!`, the same goes for an ssh without a connection. `if ssh` and `while ssh` may be meant to test the connection.
quorate_ended() { # STATUS PIPESTATUS...
  if [ "$1" = 0 ]; then
    case " $* " in
    *' 126 '*) exit 126 ;;
    *' 127 '*) exit 127 ;;
    *' 255 '*) if [ -n "${negated-}" ]; then exit 255; fi ;;
    *' 141 '*) if [[ -o pipefail ]]; then exit 141; fi ;;
    esac
  fi
  return "$1"
}

# In `a | grep b`, the status of grep must not hide that `a` could not do its work.
quorate_failed() { # PIPESTATUS...
  local status
  [ "$#" -gt 1 ] || return 0
  for status; do
    case $-:$status in *e*:126 | *e*:127 | *e*:255) exit "$status" ;; esac
  done
}
set -o errtrace
trap 'quorate_failed "${PIPESTATUS[@]}"' ERR

# `set -e` ignores the result of `! a` and `a && b`, but not that of `eval`. So each complete command gets its own.
quorate_split() {
  local lines index line part='' negated
  local first_or_last_line_negates=$'^( *(#[^\n]*)?\n)*! |\n *! [^\n]*\n$'
  mapfile -t lines
  for index in "${!lines[@]}"; do
    line=${lines[index]}
    part+=$line$'\n'
    if [[ $line =~ ^[[:space:]]*(#|$)|\\$ || ${lines[index + 1]-} == *PIPESTATUS* ]]; then continue; fi
    if [ -n "$(bash -O extglob -n -c "$part" 2>&1)" ]; then continue; fi
    if [[ ${part//\\$'\n'/} =~ $first_or_last_line_negates ]]; then negated=yes; else negated=''; fi
    printf 'eval %q\n' "${part}negated=$negated quorate_ended \$? \"\${PIPESTATUS[@]}\""
    part=''
  done
  printf '%s' "$part"
}

bash -O extglob -n -c "$quorate_command" || { echo "the command has a syntax error" >&2; exit 2; }
eval "$(printf '%s\n' "$quorate_command" | quorate_split)"
exit
