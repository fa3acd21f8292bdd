#!/usr/bin/env bash
# make.sh PROGRAMS SAMPLE.tar.gz keeps what a release stores on the only machine of a lab, and what
# its clusterctl prints about that. Run it once for each release, and never again for the same one.
# The keys in a sample protect nothing: its lab no longer exists.
set -euo pipefail
export CLUSTERD_LAB=sample
ctl=$1/clusterctl
"$ctl" lab up --machines 1
trap '"$ctl" lab down' EXIT
"$ctl" lab shell m1 -- bash -eu >"$2" <<'END'
exec 3>&1 >&2
mkdir -p /srv/root/bin /root/sample /root/units
cp /bin/busybox /srv/root/bin/
cd /root/units
sleeper='[Service]\nExecStart=/bin/sleep infinity\n'
printf "# a comment\n$sleeper" >known.service
printf "$sleeper" | tee loaded.service >web@.service
printf "$sleeper[X-Cluster]\nMachineMetadata=rack=7\n" >rack.service
printf "$sleeper[X-Cluster]\nGlobal=yes\n" >global.service
printf '[Service]\nType=oneshot\nExecStart=/bin/true\n' >report.service
printf '[Timer]\nOnCalendar=daily\n[X-Cluster]\nMachineOf=report.service\n' >report.timer
clusterctl machine set m1 rack=7
clusterctl submit known.service web@.service
clusterctl load loaded.service report.service
clusterctl start rack.service global.service report.timer web@1 web@2

# Each start adds a line to the volume.
printf swordfish >password
clusterctl secret set password password
printf '[Container]\nRootfs=/srv/root\nNetwork=none\nVolume=notes:/data\nStopSignal=KILL\nSecret=password\nVolume=./conf:/conf:ro\nExec=/bin/busybox sh -c "{ cat /conf /run/secrets/password; echo; } >>/data/log; exec sleep infinity"\n[X-Cluster]\nUpdateSettle=1\n' >notes.container
for version in one two; do
  printf '%s ' $version >conf
  clusterctl start --replace -m "version $version" notes.container
done
echo 'correct horse' >../sample/phrase
clusterctl backup --passphrase-file ../sample/phrase ../sample/backup

cd ../sample
cat >list <<'LIST'
clusterctl "$@" list-unit-files --full --fields unit,hash,dstate,target,global
clusterctl "$@" cat known loaded web@.service web@2 notes report.timer
LIST
clusterctl ingress declare middleware lan@file allow=192.0.2.0/24
clusterctl grant --set wiki --isolate --copies 2 --units 50
echo 'clusterctl ingress declarations; clusterctl grant list --fields set,copies,units' >list-settings
sh -e list-settings >settings
sh -e list >listed
clusterctl snapshot snapshot
systemctl stop clusterd notes
cp /var/lib/nsrun/volumes/notes/log log
tar -C / --numeric-owner --sparse --xattrs --exclude=busybox -cz etc/machine-id root/sample srv/root $(cd /; echo var/lib/clusterd* var/lib/nsrun) >&3
END
