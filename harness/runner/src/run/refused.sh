#!/usr/bin/env bash
# Prints the connections that the fence of this machine has refused, or nothing if it is gone. Then raises a new one for the next run.
[ -e /etc/quorate-fence.nft ] || exit 1
nft --json list set inet quorate-fence refused 2> /dev/null
nft --file /etc/quorate-fence.nft
