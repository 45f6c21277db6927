#!/usr/bin/env bash
# Prints the outcome of a TCP connection attempt with a 2 s timeout.
#
# Usage: reach.sh ADDRESS PORT
# shellcheck disable=SC2016 # expanded by the inner shell
if error=$(LC_ALL=C timeout 2 bash -c 'exec 3<> "/dev/tcp/$0/$1"' "$1" "$2" 2>&1); then
  echo 'is accepted'
elif [[ $error == *refused* ]]; then
  echo 'is refused'
else
  echo 'gets no answer'
fi
