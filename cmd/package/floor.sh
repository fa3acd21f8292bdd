#!/bin/sh
# Refuses a change of release that the cluster would not survive. It runs before this package is
# unpacked, and as "floor replaced-by VERSION" before dpkg unpacks another one.
set -e
number=6 # of this package, as version.Current
previous=$((number - 1))

refuse() {
	echo "clusterd: $1. Nothing was changed." >&2
	echo "clusterd: $2; see clusterctl help upgrade" >&2
	exit 1
}

# is_too_old says whether a version is from before the previous release. The first releases show only a commit.
is_too_old() {
	case $1 in
	0.[0-9]*) minor=${1#0.} && [ "${minor%%[!0-9]*}" -lt $previous ] ;;
	*) echo "$1" | grep -qxE '[0-9a-f]{7,}(-dirty)?' ;;
	esac
}

check_floor() {
	data=$(sed -n 's/^[[:space:]]*DataDir[[:space:]]*=[[:space:]]*//p' \
		/etc/clusterd/clusterd.conf /etc/clusterd/clusterd.conf.d/*.conf 2>/dev/null | tail -n 1)
	identity=${CLUSTERD_DATA_DIR:-${data:-/var/lib/clusterd}}/identity.json
	[ -e "$identity" ] || return 0
	floor=$(sed -n 's/^ *"floor": *\([0-9]*\).*/\1/p' "$identity")
	[ "${floor:-0}" -gt $previous ] || floor=$previous
	[ "$1" -ge "$floor" ] || refuse "that package is below the cluster's minimum version: its machines need 0.$floor or later" \
		"to go back, restore a backup from before the upgrade"
}

# With clusterd stopped, the operator has chosen to upgrade all machines at once.
check_running() {
	systemctl --quiet is-active clusterd.service 2>/dev/null || return 0
	forward="upgrade all machines to 0.$previous first, or stop clusterd on all machines and then install 0.$number"
	running=$(clusterd version 2>/dev/null | cut -d' ' -f2)
	! is_too_old "$running" || refuse "0.$number can't run beside this machine's clusterd $running" "$forward"
	# A cluster that doesn't answer must not prevent the upgrade that may repair it.
	timeout 10 clusterctl list-machines --no-legend --full --fields software,state,hostname 2>/dev/null |
		while read -r software state rest; do
			[ "$state" = dead ] || ! is_too_old "$software" ||
				refuse "0.$number can't run beside clusterd $software on ${rest##*[[:space:]]}" "$forward"
		done
}

case "${1:-}:${2:-}" in
abort-upgrade:*) ;;
replaced-by:0.[0-9]*)
	other=${2#0.}
	check_floor "${other%%[!0-9]*}"
	;;
replaced-by:*) ;;
*)
	check_floor $number
	check_running
	;;
esac
