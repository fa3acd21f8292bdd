#!/bin/sh
# After clusterd was installed or upgraded, by a package or by make install. What didn't run
# isn't started. What runs takes the new programs, and units run on meanwhile.
set -e
[ "${1:-}" != abort-upgrade ] || exit 0 # dpkg has left the programs as they were
# policy-rc.d, where there is one, may forbid a restart (Debian Policy 9.3.3).
may_restart() {
	[ -x /usr/sbin/policy-rc.d ] || return 0
	/usr/sbin/policy-rc.d "$1" restart || [ $? != 101 ]
}
rm -rf /var/lib/clusterd-removed # of an earlier removal
# Links that the administrator has put into a zone stay there: firewalld refuses a link in two zones.
zones=/etc/firewalld/zones
for links in nsr nso- clusterd-wg; do
	if grep -rqs --include='*.xml' --exclude=clusterd.xml "<interface name=.$links" $zones; then
		[ -e $zones/clusterd.xml ] || cp /usr/lib/firewalld/zones/clusterd.xml $zones/
		sed -i "/<interface name=\"$links+\?\"/d" $zones/clusterd.xml
	fi
done
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
	# A clusterd that can't list its services is at least restarted itself.
	# The published web page is a unit of the cluster, but its program is ours.
	{ "${PREFIX:-/usr}/bin/clusterd" service list 2>/dev/null || echo clusterd.service; echo clusterd-web.service; } | while read -r unit _ _ upgrade; do
		if [ -z "$upgrade" ] || [ "$upgrade" = reload ]; then
			systemctl --quiet is-active "$unit" || continue
			if may_restart "$unit"; then
				systemctl "${upgrade:-restart}" "$unit" || echo "clusterd: $unit doesn't start again; see: journalctl -u $unit" >&2
			else
				echo "clusterd: policy-rc.d forbids restarting $unit, so it runs the old program; to change that: systemctl ${upgrade:-restart} $unit" >&2
			fi
		elif may_restart "$unit"; then
			$upgrade || true
		elif [ -d /run/nsrun ]; then
			echo "clusterd: policy-rc.d forbids restarting $unit; to do it: $upgrade" >&2
		fi </dev/null
	done
fi
if ! [ -e /var/lib/clusterd/identity.json ]; then
	echo "clusterd: not in a cluster yet. A new one: clusterd init. An existing one: clusterd join TOKEN. Then: systemctl enable --now clusterd"
elif [ -d /run/systemd/system ] && ! systemctl --quiet is-active clusterd.service; then
	echo "clusterd: this machine is in a cluster, and clusterd is off. To start it: systemctl enable --now clusterd"
fi
