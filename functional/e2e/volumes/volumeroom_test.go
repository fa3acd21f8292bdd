package volumes

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const roomFiles = `
-- queue/compose.yaml --
services:
  app:
    image: busybox
    command: sh -c 'df -Pm /store | tail -1 >/tmp/room; exec sleep infinity'
    stop_signal: SIGKILL
    volumes: ["store:/store"]
    x-cluster: {UpdateSettle: 1s}
volumes:
  store: {}
-- functions --
ssh() { clusterctl lab shell ${1#root@} -- sh -c "$2"; }
in_docker() { d=/var/lib/docker/volumes/queue_store/_data; ssh m1 "mkdir -p $d; echo kept >$d/file"; }
with() { sed -i "s/^  store:.*/  store: {x-cluster: {$1}}/" queue/compose.yaml; clusterctl apply -y queue; }
saw() { clusterctl exec queue-app awk '{print "saw", int($4 / 1024), "GiB"}' /tmp/room; }
`

// TestAProgramFindsItsRoom moves a program in from docker. It reads its free room once, at its start.
func TestAProgramFindsItsRoom(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "room", Machines: 2, Machine: lab.Kind{DiskBytes: 32 << 30}})
	console.Run(c, roomFiles, []console.Step{
		{"a new volume", "clusterctl apply --dry-run queue", console.AtOnce, 8, "queue_store starts empty\n"},
		{"that docker has", "in_docker; clusterctl apply --dry-run queue", console.AtOnce, 5, "although docker on m1"},
		{"the advice works", `eval "$(clusterctl apply --dry-run queue 2>&1 | sed -n 's/.*and run: //p')"`, console.AtOnce, 0, ""},
		{"", "clusterctl apply -y queue && clusterctl exec queue-app cat /store/file", console.AtOnce, 0, "kept\n$"},
		{"the fair share", "with 'Copies: 2, MaxLoss: 1min' && saw", console.AtOnce, 0, "falls from 3. GiB to about 8.0 GiB.*saw 8 GiB"},
		{"a reservation", "with 'Copies: 2, MaxLoss: 1min, DataFree: 20G' && saw", console.AtOnce, 0, "saw 20 GiB"},
		{"the standby has it too", "ssh m2 'df -BG --output=avail /var/lib/nsrun/pool'", cluster.Soon, 0, "21G"},
		{"a move", "clusterctl volume move queue_store m2", console.AtOnce, 0, ""},
		{"", "saw", cluster.Soon, 0, "saw 20 GiB"},
		{"too much", "with 'Copies: 2, MaxLoss: 1min, DataFree: 50G'", console.AtOnce, 0, "the standby m1 can spare.*: m2 can spare"},
		{"", "clusterctl status || true", cluster.Soon, 0, "lacks its 50 GiB of free space on m1"},
		{"less", "with 'Copies: 2, MaxLoss: 1min'", console.AtOnce, 0, ""},
		{"the standby's disk gets it back", "ssh m1 'df -BG --output=avail /var/lib/nsrun/pool'", cluster.Failover, 0, " 9G"},
	})
}
