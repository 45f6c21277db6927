#!/usr/bin/env bash
# This text comes before the command of a `run` step. Its first error ends it, and so does a missing program, even in a condition.
set -e
trap 'exit 127' USR1
command_not_found_handle() {
  echo "$1: command not found" >&2
  kill -USR1 $$
  return 127
}
