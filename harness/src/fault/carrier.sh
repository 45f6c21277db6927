#!/usr/bin/env bash
# Waits until the interface with this address has a carrier (1) or has none (0), and prints the proof: carrier.sh ADDRESS 1|0
address=$1 wanted=$2
interface=$(interface_of "$address")
for _ in $(seq 50); do
  carrier=$(cat "/sys/class/net/$interface/carrier")
  if [ "$carrier" = "$wanted" ]; then
    echo "$interface has carrier $carrier"
    exit 0
  fi
  sleep 0.1
done
fail "$interface has carrier $carrier after 5 s"
