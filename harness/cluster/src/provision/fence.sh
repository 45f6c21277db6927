#!/usr/bin/env bash
# Raises the fence of a machine, now and after each boot: fence.sh RULES UNIT
set -euo pipefail
read -r _ _ gateway _ interface _ < <(ip -4 route show default)
read -r login_network _ < <(ip -4 route show dev "$interface" proto kernel)

printf 'define gateway = %s\ndefine login_network = %s\n%s' "$gateway" "$login_network" "$1" > /etc/quorate-fence.nft
printf '%s' "$2" > /etc/systemd/system/quorate-fence.service
systemctl enable --quiet --no-reload quorate-fence
nft --file /etc/quorate-fence.nft
