#!/usr/bin/env bash
# Prints whether the machine has ADDRESS (`yes` or `no`) five times a second, until the output is
# closed.
# Usage: virtual-ip.sh ADDRESS
set -e
while sleep 0.2; do
  found=$(ip -o -4 address show to "$1")
  if [ -n "$found" ]; then echo yes; else echo no; fi
done
