#!/usr/bin/env bash
# Injects or reverts a custom fault.
# Usage: custom.sh inject|revert NAME LIMIT RETRY_TIMEOUT
#
# LIMIT is the timeout of a command, and RETRY_TIMEOUT is how long its effect may take to show, both
# in seconds. For an injection, Quorate sets `exports` and `files` (alternating paths and contents).
# Both are stored on the machine until the fault is reverted.
# shellcheck disable=SC2154 # custom.rs sets `exports` and `files`
verb=$1 name=$2 limit=$3 retry_timeout=$4
root=${FAKE_ROOT-} # only tests set this
# Not in /run, which may be mounted noexec and is cleared by a reboot.
directory=$root/var/lib/quorate-fault-$name
api_unreachable='connect to the server|connection to the server|Error from server \((Timeout|Internal|ServiceUnavailable)|etcdserver:'

# run COMMAND SECONDS
# Runs one of the fault's commands, and sets `status` and `output_tail`.
run() {
  local output
  output=$(mktemp "$root/run/quorate-output.XXXXXX")
  status=0
  # Background processes of the command must not inherit the ssh connection or the lock.
  (
    cd "$directory/work" || exit 125
    # shellcheck disable=SC1091 # `stage` writes it
    source ../variables
    exec timeout --kill-after 5 "$2" bash "../$1"
  ) > "$output" 2>&1 < /dev/null 3<&- 9<&- || status=$?
  output_tail=$(tail -n 3 "$output" | tr -d '\0' | cut --characters -300 | paste --serial --delimiters ' ')
  rm -f "$output"
}

# Describes the result of the last command: outcome COMMAND
outcome() {
  case $1:$status in
    verify:0) printf "\`verify\` reports the fault as active" ;;
    verify:1) printf "\`verify\` reports the fault as inactive" ;;
    *:124) printf '%s' "\`$1\` timed out" ;;
    verify:*) printf '%s' "\`verify\` was inconclusive (it must exit with 0 or 1, not $status)" ;;
    *) printf '%s' "\`$1\` exited with $status" ;;
  esac
  echo "${output_tail:+: $output_tail}"
}

verify() {
  run verify "$retry_timeout"
  # kubectl exits with 1 for every error, but an unreachable API says nothing about the fault.
  if [[ $status == 1 && $output_tail =~ $api_unreachable ]]; then status=2; fi
}

# Retries `verify` until it exits with STATUS: await STATUS SECONDS
await() {
  local end=$((SECONDS + $2))
  verify
  while [ "$status" != "$1" ]; do
    [[ $SECONDS -lt $end && $status != 12[5-7] ]] || return 1
    sleep 0.5
    verify
  done
}

stage() {
  local index path
  mkdir --mode 700 "$directory" "$directory/work"
  for ((index = 0; index < ${#files[@]}; index += 2)); do
    path=$directory/${files[index]}
    mkdir -p "${path%/*}"
    printf '%s' "${files[index + 1]}" > "$path"
    chmod +x "$path"
  done
  # Save INTERFACE now, because the fault may remove the address that identifies it.
  (eval "$exports" && printf '%s\nINTERFACE=%q\n' "$exports" "${INTERFACE-}") > "$directory/variables"
}

# Fails with a self-contained message, which Quorate shows without the script's other output.
report() {
  echo "$1" >&2
  exit 5
}

forget() { rm -rf --one-file-system "$directory"; }

# undo EARLIER_PROBLEM
# Reverts the fault and verifies the result. Sets `error` if `revert` itself failed.
undo() {
  run revert "$limit"
  error=''
  [ "$status" = 0 ] || error=$(outcome revert)
  # While the API is unreachable, a silent `verify` would falsely confirm the revert.
  if [[ -n $error && $output_tail =~ $api_unreachable ]]; then report "$1$error"; fi
  await 1 "$retry_timeout" || report "${1}after \`revert\`, $(outcome verify)${error:+; $error}"
}

# Rolls back a failed injection, which may have been partially applied.
give_up() {
  undo "$1; "
  forget
  refuse "$1 (Quorate ran \`revert\`)"
}

case $verb in
  inject)
    [ ! -e "$directory" ] || refuse "this fault is left over from an earlier run: run \`quorate clean\`, or revert it and delete $directory"
    trap 'forget; exit 4' EXIT
    stage
    verify
    [ "$status" = 1 ] || refuse "before \`inject\`, $(outcome verify)"
    changing
    run inject "$limit"
    [ "$status" = 0 ] || give_up "$(outcome inject)"
    await 0 "$retry_timeout" || give_up "after \`inject\`, $(outcome verify)"
    outcome verify
    ;;
  revert)
    [ -e "$directory" ] || gone "the fault was already reverted"
    if [ -e "$directory/reverted" ]; then
      forget
      echo "the fault was already reverted"
      exit
    fi
    # Retry, because the component that `verify` inspects may be restarting after another fault.
    await 0 $((retry_timeout / 10)) || [ "$status" = 1 ] || await 0 "$retry_timeout" || true
    status_before=$status before="before \`revert\`, $(outcome verify)"
    undo ''
    if [[ $status_before == 0 && -n $error ]]; then
      # Quorate retries a failed revert, but running `revert` twice could do harm.
      touch "$directory/reverted"
      report "the fault is no longer active, but $error"
    fi
    forget
    case $status_before in
      0) outcome verify ;;
      1) gone "$before" ;;
      *) unverified "$before" ;;
    esac
    ;;
esac
