#!/bin/sh
# After clusterd was removed. Only dpkg --purge takes what the machine knows and its images,
# and only with a yes: volumes may hold the one copy of somebody's data.
set -e
# debconf must learn the question at the removal: dpkg deletes its file before the purge.
# confmodule runs this script again from the top, so it comes first.
case "$1" in remove | purge) [ ! -e /usr/share/debconf/confmodule ] || . /usr/share/debconf/confmodule ;; esac
[ ! -d /run/systemd/system ] || systemctl daemon-reload
[ "$1" = purge ] || exit 0
data="/var/lib/clusterd /var/lib/clusterd-files /var/lib/nsrun"
# Containers outlive the package, and need their files. The second word of a record is the process.
running=
for record in /run/nsrun/live/*; do
	[ -f "$record" ] && read -r _ pid _ <"$record" && [ -n "$pid" ] && [ -d "/proc/$pid" ] && running="$running ${record##*/}"
done
if [ -n "$running" ]; then
	data=/var/lib/clusterd
	echo "clusterd: containers still run:$running. Their files stay; stop them, then delete /var/lib/nsrun and /var/lib/clusterd-files" >&2
fi
data="$data /var/lib/clusterd-ingress /var/lib/private/clusterd-ingress" # a link, and certificates with their keys
found=
for dir in $data; do [ ! -e "$dir" ] || found="$found $dir"; done
answer=false
if [ -e /usr/share/debconf/confmodule ]; then
	[ -z "$found" ] || db_input high clusterd/purge || true
	db_go || true
	db_get clusterd/purge && answer=$RET
	db_purge
fi
if [ "$answer" = true ]; then
	rm -rf --one-file-system $found /etc/clusterd
elif [ -n "$found" ]; then
	echo "clusterd: kept:$found" >&2
fi
