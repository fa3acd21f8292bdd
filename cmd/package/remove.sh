#!/bin/sh
# Before clusterd is removed or replaced. Units are systemd's, and run on.
set -e
if [ "$1" = upgrade ] && [ -x /usr/lib/clusterd/floor ] && ! /usr/lib/clusterd/floor replaced-by "$2"; then
	# When this script fails, dpkg tries the other package's instead, which may agree to
	# everything. dpkg gives up if that script is missing, and then deletes its temporary directory.
	rm -f "${DPKG_ADMINDIR:-/var/lib/dpkg}/tmp.ci/prerm"
	exit 1
fi
case "$1" in remove | 0) ;; *) exit 0 ;; esac
# The purge comes when the package's files are gone. A full disk must not prevent the removal.
removed=/var/lib/clusterd-removed
if ! install -D -t $removed /usr/lib/clusterd/cleanup /usr/bin/nsrun-network; then
	rm -rf $removed
elif [ "$1" = 0 ]; then # rpm has no purge
	echo "clusterd: to remove its mounts, links and firewall rules, too: $removed/cleanup"
fi
# clusterctl machine add has written these, and rpm has no purge that would delete them.
[ "$1" != 0 ] || rm -f /etc/sudoers.d/zz-clusterd-* /etc/clusterd/machine-add.*
# firewalld refuses its whole configuration if that names a service or a zone that is missing.
for file in /usr/lib/firewalld/zones/clusterd.xml /usr/lib/firewalld/services/clusterd*.xml; do
	kept=/etc/firewalld/${file#/usr/lib/firewalld/}
	kind=$(basename "${file%s/*}")
	name=$(basename "$file" .xml)
	if [ ! -e "$kept" ] && grep -rqsE --include='*.xml' "$kind( name)?=.$name[\"']" /etc/firewalld; then
		# A running firewalld overlooks our copy, and deletes the service from all zones when the
		# original goes. Any change makes it write a copy of its own; a reload would drop runtime rules.
		firewall-cmd --permanent "--$kind=$name" "--set-short=$name" >/dev/null 2>&1 || true
		if [ -s "$kept" ] || install -D -m 644 "$file" "$kept"; then
			echo "clusterd: firewalld's configuration needs $kept, so that stays"
		else
			rm -f "$kept"
			echo "clusterd: take the $kind $name out of firewalld's configuration before its next start" >&2
		fi
	fi
done
[ -d /run/systemd/system ] || exit 0
twice=$(/usr/lib/clusterd/cleanup --movable | paste -sd' ')
if [ -n "$twice" ]; then
	printf '%s\n' "clusterd: warning: this machine was not drained, so these units will run twice, unless data or a rule keeps them here: $twice" \
		"clusterd: to prevent that, stop them here with systemctl stop, and run on another machine: clusterctl machine drain $(uname -n)" >&2
fi
# A clusterd that can't list its services is at least stopped itself.
services=$(/usr/bin/clusterd service list 2>/dev/null) || services="clusterd.service clusterd.service disable"
shipped=
while read -r unit trigger removal _; do
	case $removal in
	disable) shipped="$shipped $trigger $unit" ;;
	delete)
		systemctl --quiet stop "$trigger" "$unit" 2>/dev/null || true
		rm -f "/run/systemd/system/${unit%.service}".*
		;;
	esac
done <<EOF
$services
EOF
# The routing policy goes with the firewall's service: without it nothing marks packets,
# so the rules would cut containers off.
for family in -4 -6; do
	for priority in 86 87 88 89; do
		while ip "$family" rule del priority "$priority" protocol kernel 2>/dev/null; do :; done
	done
done
# policy-rc.d, where there is one, may forbid the stop (Debian Policy 9.3.3).
if [ -x /usr/sbin/policy-rc.d ] && { /usr/sbin/policy-rc.d clusterd.service stop; [ $? = 101 ]; }; then
	! systemctl --quiet is-active clusterd.service || echo "clusterd: policy-rc.d forbids stopping clusterd.service; to stop it: systemctl stop clusterd" >&2
	systemctl --quiet disable $shipped 2>/dev/null || true
	exit 0
fi
if systemctl --quiet is-active clusterd.service; then
	echo "clusterd: stopped. The units that run here go on until somebody stops them (systemctl stop UNIT) or the machine reboots."
	echo "clusterd: after AwayLimit=, 15 minutes by default, the cluster starts them elsewhere, too. Units with Fencing=lease end here before that."
	echo "clusterd: nsrun is removed, too: a container that ends can't start again here."
fi
systemctl --quiet disable --now $shipped 2>/dev/null || true
