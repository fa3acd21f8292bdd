package functional

import (
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// The image store:1 declares the VOLUME /data.
const scriptedFiles = `
-- rows.service --
[Service]
ExecStart=/bin/sh -c 'export ZONE=a; docker run --rm --init --name rows store:1 sleep infinity'
[X-Cluster]
Prefer=hostname=m2
UpdateSettle=1
-- twins.service --
[Service]
ExecStart=/bin/sh -c 'for n in 1 2 3; do docker run --rm --init --name twin$$n store:1 sleep infinity & done; wait'
[X-Cluster]
MachineMetadata=hostname=m1
-- both.service --
[Service]
StateDirectory=both
ExecStart=/bin/sh -c 'docker run --rm -v notes:/data store:1 sleep infinity'
[X-Cluster]
Copies=2
MaxLoss=1min
-- functions --
inside() { m=$1; c=$2; shift 2; clusterctl lab shell $m -- nsrun exec $c "$@" 2>/dev/null; }
twins() { for n in 1 2 3; do inside m1 twin$n sh -c "$1" || return; done; }
`

// TestImageVolumesOfAScript follows the data of a container that a shell starts, and that mounts nothing.
func TestImageVolumesOfAScript(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "scripted", Machines: 3}))
	c.pushImageWithVolume("library/store:1")
	const replicate = `printf 'Copies=2\nMaxLoss=1min\n' >>rows.service; clusterctl start --replace rows.service`
	c.types(scriptedFiles, []typed{
		{"", "clusterctl start rows.service twins.service", atOnce, 0, ""},
		{"", "inside m2 rows sh -c 'echo one >/data/row; sync'", soon, 0, ""},
		{"the data outlasts a restart", "clusterctl restart rows", atOnce, 0, ""},
		{"", "inside m2 rows cat /data/row", soon, 0, "^one\n$"},

		{"containers side by side share nothing", "twins true", soon, 0, ""},
		{"", "twins 'echo >>/data/rows; wc -l </data/rows'", atOnce, 0, "^1\n1\n1\n$"},
		{"", "clusterctl journal twins | grep -c 'this one starts empty'", soon, 0, "\\b2\n$"},

		{"the unit waits for its data", "clusterctl lab kill m2", atOnce, 0, ""},
		{"", "clusterctl explain rows | grep 'its data (image-volume.rows..data.*is dead'", failover, 0, ""},
		{"", "clusterctl lab start m2", atOnce, 0, ""},
		{"", "inside m2 rows cat /data/row", failover, 0, "^one\n$"},

		{"a standby gets the data", replicate, atOnce, 0, ""},
		{"", "clusterctl status | grep 'Survives: the loss of' | grep -v m2", failover, 0, ""},
		{"", "clusterctl lab kill m2", atOnce, 0, ""},
		{"", "inside m1 rows cat /data/row || inside m3 rows cat /data/row", failover, 0, "^one\n$"},

		{"no standby lacks a part", "clusterctl start both.service", atOnce, 2, "volume notes of a container in a shell"},
	})
}
