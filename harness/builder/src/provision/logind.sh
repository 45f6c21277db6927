#!/usr/bin/env bash
# Starts logind, through which kubelet delays a shutdown until the pods have ended: logind.sh SECONDS
set -euo pipefail
mkdir -p /etc/systemd/logind.conf.d
# kubelet would raise the delay itself, but does not wait long until logind has read it. The keys and consoles may be those of the host.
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
# Without this, kubelet would only log a warning, and pods would be killed without notice.
systemd-inhibit --what=shutdown --mode=delay true
