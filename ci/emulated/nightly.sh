#!/usr/bin/env bash
# Starts the packaged nightly service for the user ada, and prints its journal. Runs as root on the
# emulated host: nightly.sh PROVIDER [ARGUMENT...]
# The arguments replace `--suite`, which would take many hours under emulation.
set -euo pipefail
provider=$1
shift
unit=quorate-nightly@ada.service
# The host is offline, so pin the newest Kubernetes that fetch.sh has downloaded.
version=$(printf '%s\n' /home/ada/.cache/quorate/kubernetes/*-v*[0-9] | sed 's/.*-v//' | sort --version-sort | tail -n 1)

ln --symbolic --force /usr/local/bin/quorate /usr/bin/quorate
install -m 644 -t /etc/systemd/system "$(dirname "$0")"/../../harness/cli/packaging/quorate-nightly@.{service,timer}
mkdir -p "/etc/systemd/system/$unit.d"
cat > "/etc/systemd/system/$unit.d/override.conf" << UNIT
[Service]
Environment=QUORATE_PROVIDER=$provider QUORATE_KUBERNETES_VERSION=$version QUORATE_TIMEOUT_MULTIPLIER=3
Environment="ARGUMENTS=${*:-single}"
UMask=0002
Nice=19
UNIT
systemctl daemon-reload

journalctl --follow --lines 0 --output cat --unit "$unit" &
journal=$!
trap 'sleep 2; kill "$journal"' EXIT
status=0
systemctl start "$unit" || status=$?
systemctl show --property Result,ExecMainStatus "$unit"
exit "$status"
