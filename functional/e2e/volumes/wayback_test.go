package volumes

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// The queue is like Redis: it saves its jobs only when it stops, and can't read a later version's format.
const queueFiles = `
-- jobs/compose.yaml --
services:
  queue:
    image: wayback/queue:${QUEUE}
    restart: always
    command:
    - sh
    - -c
    - |
      [ $$(cat /data/format || echo 0) -le $$WHICH ] || { echo unknown format; exit 1; }
      echo $$WHICH >/data/format
      [ $$WHICH != 9 ] || exit 1
      cat /data/jobs >/tmp/jobs
      trap 'cp /tmp/jobs /data/jobs; exit 0' TERM
      sleep infinity & wait
    volumes: ["data:/data"]
    x-cluster: {Copies: 1, UpdateSettle: 2s}
  worker:
    image: busybox
    stop_signal: SIGKILL
    command: ${WORKER:-sleep infinity}
    depends_on: [queue]
    x-cluster: {UpdateSettle: 2s}
volumes: {data: {}}
-- wiki/compose.yaml --
services:
  web:
    image: busybox
    stop_signal: SIGKILL
    command: sh -c 'sleep ${MIGRATION}; exec httpd -f'
    healthcheck: {test: pidof httpd, interval: 1s, retries: 2}
    volumes: ["data:/data"]
    x-cluster: {Route: wiki.test, RoutePort: 80, UpdateSettle: 1s}
volumes: {data: {}}
-- functions --
add() { clusterctl exec jobs-queue sh -c "echo $1 >>/tmp/jobs"; }
queue() { clusterctl exec jobs-queue sh -c 'echo $WHICH has $(cat /tmp/jobs).'; }
`

// TestAWayBackHarmsNoData fails the upgrade of a database, first in its client and then in itself.
// Meanwhile another program migrates its data for more than 90 s.
func TestAWayBackHarmsNoData(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "wayback", Machines: 1}))
	for _, version := range []string{"7", "8", "9"} {
		testimages.PushWhich(c, "wayback/queue:"+version, version)
	}
	c.Ctl("ingress", "enable")
	const stays = "jobs-queue.service stays at the new version"
	const repair = "clusterctl rollback --set jobs 4 --data"
	const withData = "clusterctl rollback --set jobs --data --yes"
	console.Run(c, queueFiles, []console.Step{
		{"", "MIGRATION=0 clusterctl apply -y wiki", console.AtOnce, 0, ""},
		{"", "MIGRATION=105 clusterctl apply -y --no-block wiki", console.AtOnce, 0, ""},
		{"", "QUEUE=7 clusterctl apply -y jobs && add a", console.AtOnce, 0, ""},

		{"the database stays", "QUEUE=8 WORKER=false clusterctl apply -y jobs", console.AtOnce, 1, stays + ".*jobs 1 --data"},
		{"", "queue && clusterctl is-active jobs-worker && add late", console.AtOnce, 0, `8 has a\.`},
		{"", "clusterctl status", console.AtOnce, 0, stays},
		{"", "clusterctl events", cluster.Soon, 0, stays},
		{"a rollback without the data names the command", "clusterctl rollback --set jobs", console.AtOnce, 9, "jobs 1 --data"},
		{"the data is that of the clean stop", withData, console.AtOnce, 0, "after the clean stop of jobs-queue"},
		{"", "queue && add b", console.AtOnce, 0, `7 has a\.`},
		{"", "! clusterctl status | grep 'rolled back'", console.AtOnce, 0, ""},

		{"the old version can't read its data", "QUEUE=9 clusterctl apply -y jobs", console.AtOnce, 9, repair},
		{"", "clusterctl status", cluster.Soon, 0, repair},
		{"", "clusterctl status jobs-queue; true", cluster.Soon, 0, repair},
		{"", "clusterctl events", cluster.Soon, 0, repair},
		{"", withData + " && queue", console.AtOnce, 0, `7 has a b\.`},
		{"", "! clusterctl status | grep 'rolled back'", console.AtOnce, 0, ""},

		{"a migration is not stopped", "clusterctl history --set wiki", 2 * time.Minute, 0, `\n2\s+good`},
	})
}
