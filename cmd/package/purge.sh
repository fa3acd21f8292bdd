#!/bin/sh
# After clusterd was removed. Only dpkg --purge takes what the machine knows and its images,
# and only with a yes: volumes may hold the one copy of somebody's data.
set -e
# debconf must learn the question at the removal: dpkg deletes its file before the purge.
# confmodule runs this script again from the top, so it comes first.
case "$1" in remove | purge) [ ! -e /usr/share/debconf/confmodule ] || . /usr/share/debconf/confmodule ;; esac
[ ! -d /run/systemd/system ] || systemctl daemon-reload
[ "$1" = purge ] || exit 0
rm -f /etc/sudoers.d/zz-clusterd-* /etc/clusterd/machine-add.* # of clusterctl machine add
own="/var/lib/clusterd /var/lib/clusterd-ingress /var/lib/private/clusterd-ingress" # the last has certificates with their keys
of_units="/var/lib/clusterd-files /var/lib/clusterd-programs /var/lib/nsrun"
found=
for dir in $own $of_units; do [ ! -e "$dir" ] || found="$found $dir"; done
answer=false
if [ -e /usr/share/debconf/confmodule ]; then
	[ -z "$found" ] || db_input high clusterd/purge || true
	db_go || true
	db_get clusterd/purge && answer=$RET
	db_purge
fi
option=
if [ "$answer" = true ]; then
	option=--data
	rm -rf --one-file-system $own /etc/clusterd || echo "clusterd: delete the rest by hand" >&2
elif [ -n "$found" ]; then
	echo "clusterd: kept:$found" >&2
fi
# Units outlive the package. The script then says what stays, and how to finish.
if [ -e /var/lib/clusterd-removed/cleanup ]; then
	sh /var/lib/clusterd-removed/cleanup $option </dev/null >&2 || true
else
	echo "clusterd: its mounts, links and firewall rules stay until a reboot${option:+; then delete $of_units}" >&2
fi
