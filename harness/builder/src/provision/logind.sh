#!/usr/bin/env bash
# Starts systemd-logind, which kubelet needs for graceful node shutdown.
# Usage: logind.sh SECONDS
set -euo pipefail
mkdir -p /etc/systemd/logind.conf.d
# kubelet can raise the delay itself, but waits only briefly for logind to reload. Ignore hardware
# keys and consoles, because in a container they belong to the host.
cat > /etc/systemd/logind.conf.d/zz-quorate.conf << END
[Login]
InhibitDelayMaxSec=$1
NAutoVTs=0
ReserveVT=0
HandlePowerKey=ignore
HandleRebootKey=ignore
HandleSuspendKey=ignore
HandleHibernateKey=ignore
HandleLidSwitch=ignore
END
systemctl unmask systemd-logind.service dbus-org.freedesktop.login1.service
systemctl restart systemd-logind
# Verify that inhibitor locks work. Otherwise, kubelet would only log a warning, and pods would be
# killed without a grace period.
systemd-inhibit --what=shutdown --mode=delay true
