#!/usr/bin/env bash
# Waits until the interface with ADDRESS has a carrier (1) or has lost it (0).
# Usage: carrier.sh ADDRESS 1|0
address=$1 wanted=$2
for _ in $(seq 50); do
  if interface=$(interface_of "$address" 2> /dev/null); then
    carrier=$(cat "/sys/class/net/$interface/carrier")
    proof="$interface has carrier $carrier"
  else
    # systemd-networkd and NetworkManager remove the addresses of an interface without a carrier.
    carrier=0 proof="no interface has the address $address"
  fi
  if [ "$carrier" = "$wanted" ]; then
    echo "$proof"
    exit 0
  fi
  sleep 0.1
done
fail "$proof after 5 s"
