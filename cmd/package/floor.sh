#!/bin/sh
# Refuses a clusterd below the cluster's floor on a control machine. It runs before this package is
# unpacked, and as "floor replaced-by VERSION" before dpkg unpacks another one.
set -e
number=5 # of this package, as feature.Current
case "$1:${2:-}" in
abort-upgrade:*) exit 0 ;;
replaced-by:0.[0-9]*)
	number=${2#0.}
	number=${number%%[!0-9]*}
	;;
replaced-by:*) exit 0 ;;
esac
data=$(sed -n 's/^[[:space:]]*DataDir[[:space:]]*=[[:space:]]*//p' \
	/etc/clusterd/clusterd.conf /etc/clusterd/clusterd.conf.d/*.conf 2>/dev/null | tail -n 1)
data=${CLUSTERD_DATA_DIR:-${data:-/var/lib/clusterd}}
# Only control machines have the key, and the ordinary machine that keeps a copy of the registry.
[ -e "$data/pki/ca.key" ] && [ ! -e "$data/etcd.copy" ] || exit 0
floor=$(sed -n 's/^ *"floor": *\([0-9]*\).*/\1/p' "$data/identity.json" 2>/dev/null) || exit 0
[ "$number" -lt "${floor:-0}" ] || exit 0
echo "clusterd: that package is below the cluster's floor: control machines need 0.$floor or later. Nothing was changed." >&2
echo "clusterd: to downgrade this machine, first: clusterctl machine demote $(uname -n); see clusterctl help upgrade" >&2
exit 1
