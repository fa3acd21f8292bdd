#!/bin/sh
# Before clusterd is removed, not before an upgrade. Units are systemd's, and run on.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
[ -d /run/systemd/system ] || exit 0
if systemctl --quiet is-active clusterd.service; then
	echo "clusterd: stopped. The units that run here go on until somebody stops them (systemctl stop UNIT) or the machine reboots."
	echo "clusterd: after AwayLimit=, 15 minutes by default, the cluster starts them elsewhere, too. Units with Fencing=lease end here before that."
	echo "clusterd: nsrun is removed, too: a container that ends can't start again here."
fi
systemctl --quiet disable --now clusterd.service clusterd-names.socket clusterd-names.service 2>/dev/null || true
systemctl --quiet stop nsrun-firewall.path nsrun-firewall.service 2>/dev/null || true
rm -f /run/systemd/system/nsrun-firewall.*
