package volumes

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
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
Prefer=hostname=m1
UpdateSettle=1
-- both.service --
[Service]
StateDirectory=both
ExecStart=/bin/sh -c 'docker run --rm -v notes:/data store:1 sleep infinity'
[X-Cluster]
Copies=2
MaxLoss=1min
-- functions --
replicate() { printf 'Copies=2\nMaxLoss=1min\n' >>$1; clusterctl start --replace $1; }
inside() { m=$1; c=$2; shift 2; clusterctl lab shell $m -- nsrun exec $c "$@" 2>/dev/null; }
twins() { clusterctl lab shell m1 -- nsrun ps 2>/dev/null | grep -c twin; }
refusals() { clusterctl journal -n 99 twins 2>/dev/null | grep -c 'another container of twins.service keeps its data'; }
`

// TestImageVolumesOfAScript follows the data of a container that a shell starts, and that mounts nothing.
func TestImageVolumesOfAScript(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "scripted", Machines: 3}))
	pushImageWithVolume(c, "library/store:1")
	console.Run(c, scriptedFiles, []console.Step{
		{"", "clusterctl start rows.service twins.service", console.AtOnce, 0, ""},
		{"", "inside m2 rows sh -c 'echo one >/data/row; sync'", cluster.Soon, 0, ""},
		{"the data outlasts a restart", "clusterctl restart rows", console.AtOnce, 0, ""},
		{"", "inside m2 rows cat /data/row", cluster.Soon, 0, "^one\n$"},

		{"containers side by side share nothing", "echo $(twins) $(refusals)", cluster.Soon, 0, "^1 2\n$"},
		{"nor for a standby", "replicate twins.service", console.AtOnce, 0, ""},
		{"", "echo $(twins) $(refusals)", cluster.Soon, 0, "^1 4\n$"},
		{"", "clusterctl stop twins", console.AtOnce, 0, ""},

		{"the unit waits for its data", "clusterctl lab kill m2", console.AtOnce, 0, ""},
		{"", "clusterctl list-units --full rows.service", cluster.Failover, 0, `its data \(image-volume.rows..data.*is dead`},
		{"", "clusterctl lab start m2", console.AtOnce, 0, ""},
		{"", "inside m2 rows cat /data/row", cluster.Failover, 0, "^one\n$"},

		{"a standby gets the data", "replicate rows.service", console.AtOnce, 0, ""},
		{"", "clusterctl status | grep Survives: | grep -v m2", cluster.Failover, 0, ""},
		{"", "clusterctl lab kill m2", console.AtOnce, 0, ""},
		{"", "inside m1 rows cat /data/row || inside m3 rows cat /data/row", cluster.Failover, 0, "^one\n$"},

		{"no standby lacks a part", "clusterctl start both.service", console.AtOnce, 2, "volume notes of a container in a shell"},
	})
}
