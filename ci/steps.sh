# For scripts that take several steps, and go on if one fails. Load it with `source`.

results=()
failed=0

# step NAME COMMAND...
step() {
  local name=$1 started=$SECONDS result=ok
  shift
  printf '\n=== %s: %s\n' "$name" "$*"
  "$@" || { result=FAILED; failed=1; }
  results+=("$(printf '%-14s %-6s %5d s' "$name" "$result" $((SECONDS - started)))")
  printf '=== %s: %s after %d s\n' "$name" "$result" $((SECONDS - started))
}

# Lists all steps, and fails if one of them did.
summarize() {
  printf '\n=== all steps of %s: %d s\n' "$0" "$SECONDS"
  printf '%s\n' "${results[@]}"
  return "$failed"
}
