#!/usr/bin/env bash
# Injects or reverts a custom fault, and prints the proof: custom.sh inject|revert NAME LIMIT PATIENCE
# A command may take LIMIT seconds, and its effect may show PATIENCE seconds later.
# To inject, Quorate sets `exports`, and `files` with pairs of a path and a text. They stay on the machine until the fault is reverted.
# shellcheck disable=SC2154 # these two variables
verb=$1 name=$2 limit=$3 patience=$4
root=${FAKE_ROOT-} # only tests set this
# Not in /run, which may forbid programs, and which a reboot empties.
directory=$root/var/lib/quorate-fault-$name
unanswered='connect to the server|connection to the server|Error from server \((Timeout|Internal|ServiceUnavailable)|etcdserver:'

# Runs a command of the fault. Sets `status`, and `said` to the end of its output: run COMMAND SECONDS
run() {
  local output
  output=$(mktemp "$root/run/quorate-output.XXXXXX")
  status=0
  # What the command leaves in the background must keep neither the connection nor the lock.
  (
    cd "$directory/work" || exit 125
    # shellcheck disable=SC1091 # `stage` writes it
    source ../variables
    exec timeout --kill-after 5 "$2" bash "../$1"
  ) > "$output" 2>&1 < /dev/null 3<&- 9<&- || status=$?
  said=$(tail -n 3 "$output" | tr -d '\0' | cut --characters -300 | paste --serial --delimiters ' ')
  rm -f "$output"
}

# Says how the last command ended: outcome COMMAND
outcome() {
  case $1:$status in
    verify:0) printf "\`verify\` says that it is active" ;;
    verify:1) printf "\`verify\` says that it is not active" ;;
    *:124) printf '%s' "\`$1\` took too long" ;;
    verify:*) printf '%s' "\`verify\` could not look (it must exit with 0 or 1, not $status)" ;;
    *) printf '%s' "\`$1\` exited with $status" ;;
  esac
  echo "${said:+: $said}"
}

verify() {
  run verify "$patience"
  # kubectl exits with 1 for every error, but an API that does not answer proves nothing.
  if [[ $status == 1 && $said =~ $unanswered ]]; then status=2; fi
}

# Verifies until the answer is the expected one: await STATUS SECONDS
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
  # The fault may take the address from the interface.
  (eval "$exports" && printf '%s\nINTERFACE=%q\n' "$exports" "${INTERFACE-}") > "$directory/variables"
}

# Fails with a message that needs no other words.
report() {
  echo "$1" >&2
  exit 5
}

forget() { rm -rf --one-file-system "$directory"; }

# Reverts the fault and verifies that. Sets `error` if `revert` itself has failed: undo EARLIER_PROBLEM
undo() {
  run revert "$limit"
  error=''
  [ "$status" = 0 ] || error=$(outcome revert)
  # Without the API, a `verify` that prints nothing would seem to confirm the revert.
  if [[ -n $error && $said =~ $unanswered ]]; then report "$1$error"; fi
  await 1 "$patience" || report "${1}after \`revert\`, $(outcome verify)${error:+; $error}"
}

# An injection that has failed may have changed something.
give_up() {
  undo "$1; "
  forget
  refuse "$1 (Quorate has run \`revert\`)"
}

case $verb in
  inject)
    [ ! -e "$directory" ] || refuse "an earlier run has left this fault: run \`quorate clean\`, or revert it and delete $directory"
    trap 'forget; exit 4' EXIT
    stage
    verify
    [ "$status" = 1 ] || refuse "before \`inject\`, $(outcome verify)"
    changing
    run inject "$limit"
    [ "$status" = 0 ] || give_up "$(outcome inject)"
    await 0 "$patience" || give_up "after \`inject\`, $(outcome verify)"
    outcome verify
    ;;
  revert)
    [ -e "$directory" ] || gone "it was reverted before"
    if [ -e "$directory/reverted" ]; then
      forget
      echo "it was reverted before"
      exit
    fi
    # What `verify` looks at may be starting again after another fault.
    await 0 $((patience / 10)) || [ "$status" = 1 ] || await 0 "$patience" || true
    status_before=$status before="before \`revert\`, $(outcome verify)"
    undo ''
    if [[ $status_before == 0 && -n $error ]]; then
      # Quorate will try again, but a second `revert` could do harm.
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
