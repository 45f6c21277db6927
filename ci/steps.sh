# Helpers for scripts that run several steps and continue after a failure. Load with `source`.

results=()
failed=0

# step NAME COMMAND...: runs a command, and records its result and duration.
step() {
  local name=$1 started=$SECONDS result=ok
  shift
  printf '\n=== %s: %s\n' "$name" "$*"
  "$@" || { result=FAILED; failed=1; }
  results+=("$(printf '%-14s %-6s %5d s' "$name" "$result" $((SECONDS - started)))")
  printf '=== %s: %s after %d s\n' "$name" "$result" $((SECONDS - started))
}

# skip NAME REASON: records that a step could not run, without failing.
skip() {
  results+=("$(printf '%-14s SKIPPED: %s' "$1" "$2")")
  printf '\n=== %s: SKIPPED: %s\n' "$1" "$2"
}

# Prints the result of each step, and fails if any step failed.
summarize() {
  printf '\n=== all steps of %s: %d s\n' "$0" "$SECONDS"
  printf '%s\n' "${results[@]}"
  return "$failed"
}
