#!/bin/sh
# Takes back what clusterd and nsrun have changed on this machine, after their removal: services,
# unit files, mounts, links, routes and firewall rules. It does nothing while units still run.
#
#   cleanup [--data]    --data also deletes images, volumes and the files of units
#   cleanup --movable   only lists the running units that the cluster may start elsewhere, too
#
# The removal of the package copies it here, with nsrun-network. At its end it deletes both.
set -e
here=/var/lib/clusterd-removed
units=/run/systemd/system
pool=/var/lib/nsrun/pool

fail() { echo "clusterd: $*; then run: $here/cleanup $option" >&2; exit 1; }

# The last line of a unit in the agent's ledger counts. JSON doubles the backslashes of a name.
cluster_units() {
	[ -f /run/clusterd/units/ledger ] || return 0
	awk -F'"' '$2 == "unit" && /}$/ { gone[$4] = /"gone":true/ } END { for (u in gone) if (!gone[u]) print u }' /run/clusterd/units/ledger | sed 's/\\\\/\\/g'
}

running() {
	for record in /run/nsrun/live/*; do # its second word is the process
		if [ -f "$record" ] && read -r _ pid _ <"$record" && [ -d "/proc/${pid:-none}" ]; then echo "${record##*/}"; fi
	done
	for unit in $(cluster_units); do
		case $(systemctl show --value --property=MainPID -- "$unit") in "" | 0) ;; *) printf '%s\n' "$unit" ;; esac
	done
}

# A global or pinned unit starts nowhere else, and a fenced one only after it has ended here.
# A timer starts no jobs without clusterd.
movable() {
	stays='(Global *= *(yes|true|on|1)|(X-Condition)?MachineID *=.+|Fencing *= *manual|BindsTo=cluster-lease.*)'
	for unit in $(cluster_units | sort); do
		case $(systemctl show --value --property=SubState -- "$unit") in
		running | listening | start* | reload* | auto-restart*) ;;
		*) continue ;;
		esac
		systemctl cat -- "$unit" 2>/dev/null | grep -qixE " *$stays *" || printf '%s\n' "$unit"
	done
}

remove_units() {
	set -- $(cluster_units)
	for file in $units/nsrun-* $units/clusterd-* $units/cluster-lease* $units/cluster-timers.*; do
		[ ! -e "$file" ] || set -- "$@" "${file##*/}"
	done
	for unit; do # one that has no file any more, or is no unit, can't be stopped
		case $unit in *@.*) unit="${unit%@.*}@*" ;; esac
		systemctl --quiet stop -- "$unit" 2>/dev/null || true
	done
	for unit; do
		rm -rf "${units:?}/$unit" "$units/$unit.d" $units/*.wants/"$unit" $units/*.requires/"$unit" "/var/lib/systemd/timers/stamp-$unit"
		systemctl reset-failed -- "$unit" 2>/dev/null || true # most have not failed
	done
	systemctl daemon-reload
	# With their files, some refuse a stop. A unit that still has one is the administrator's.
	systemctl list-units --plain --no-legend 'nsrun-*' 'clusterd-*' | awk '$2 == "not-found" && $3 != "failed" { print $1 }' | xargs -r -d '\n' systemctl --quiet stop --
	systemctl reset-failed 'nsrun-*' 'clusterd*'
}

# The innermost first. findmnt writes a blank as \x20, which only the program printf reads.
unmount() {
	findmnt --raw --noheadings --output TARGET | grep -E "^(/run/nsrun|/run/clusterd|$(readlink -m /var/lib/nsrun))/" | sort -r | while read -r point; do
		point=$(env printf %b "$point")
		! mountpoint -q "$point" || umount "$point" || fail "$point is in use; end the programs that use it"
	done
}

# delete empties a directory that is a mount point, and removes any other.
delete() {
	for path; do
		if mountpoint -q "$path"; then find "$path/" -xdev -mindepth 1 -delete; else rm -rf --one-file-system "$path"; fi
	done
}

option=$*
if [ "$option" = --movable ]; then movable; exit; fi
case $option in "" | --data) ;; *) echo "usage: $0 [--data]" >&2; exit 2 ;; esac
if [ -d $units ] && systemctl --quiet is-active clusterd.service; then fail "clusterd.service still runs; stop it"; fi
still=$(running | paste -sd' ')
[ -z "$still" ] || fail "these still run, so their files and networks stay: $still. Stop them or reboot"

if [ -d $units ]; then # in a chroot, the network is somebody else's
	remove_units
	$here/nsrun-network purge --run /run/nsrun || fail "the network is not as it was; reboot"
	for profile in $(grep -soE '^nsrun-(default|permissive|starter) ' /sys/kernel/security/apparmor/profiles); do
		printf %s "$profile" >/sys/kernel/security/apparmor/.remove || fail "the AppArmor profile $profile is still loaded; reboot"
	done
fi
if mountpoint -q $pool && [ ! -e $pool.img ]; then
	echo "clusterd: kept: the replicated volumes on $(findmnt --noheadings --output SOURCE $pool)" >&2
fi
unmount
delete /run/nsrun /run/nsrun-bundles /run/clusterd /run/clusterd-ingress* /run/private/clusterd-* /run/clusterd-names /run/clusterd-relay /run/wireguard/clusterd-wg.sock
delete /run/nsrun-unmanaged.lock /run/systemd/network/00-nsrun.network /run/NetworkManager/conf.d/00-nsrun.conf
rmdir /run/wireguard 2>/dev/null || true # other tunnels may use it
if [ "$option" = --data ]; then
	if [ -d $pool ] && [ "$(stat -f -c %T $pool)" = btrfs ]; then # rm can't delete read-only snapshots
		find $pool -depth -type d -inum 256 -exec btrfs --quiet subvolume delete {} +
	fi
	delete /var/lib/nsrun /var/lib/clusterd-files /var/lib/clusterd-programs
fi
delete $here
