#!/bin/sh
# After clusterd was installed or upgraded. What didn't run isn't started. What runs takes
# the new programs, and units run on meanwhile.
set -e
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	for unit in nsrun-output.service clusterd-names.service clusterd.service; do
		! systemctl --quiet is-active "$unit" || systemctl restart "$unit" || echo "clusterd: $unit doesn't start again; see: journalctl -u $unit" >&2
	done
	# nsrun-firewall.service, also for containers that an earlier release started without it.
	nsrun-network setup --run /run/nsrun || true
fi
if ! [ -e /var/lib/clusterd/identity.json ]; then
	echo "clusterd: not in a cluster yet. A new one: clusterd init. One that is there: clusterd join TOKEN. Then: systemctl enable --now clusterd"
elif [ -d /run/systemd/system ] && ! systemctl --quiet is-active clusterd.service; then
	echo "clusterd: this machine is in a cluster, and clusterd is off. To start it: systemctl enable --now clusterd"
fi
