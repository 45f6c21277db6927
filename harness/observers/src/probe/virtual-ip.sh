#!/usr/bin/env bash
# Prints `yes` or `no` five times a second, depending on whether the machine has an address: virtual-ip.sh ADDRESS
# Ends when nobody reads the output any more.
set -e
while sleep 0.2; do
  found=$(ip -o -4 address show to "$1")
  if [ -n "$found" ]; then echo yes; else echo no; fi
done
