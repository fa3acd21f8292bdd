package monitoring

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const repairFiles = `
-- shop/web@.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
Instances=2
UpdateSettle=1s
-- extra.service --
[Service]
Type=oneshot
ExecStart=/bin/false
-- loop.service --
[Service]
ExecStart=/bin/sh -c 'sleep 0.5; test -e /run/mended && exec sleep infinity'
Restart=always
RestartSec=2
-- functions --
verdict() { clusterctl is-system-running; }
apply() { clusterctl apply --yes shop; }
`

// TestProblemsEndWhenRepaired judges as a pipeline does, by the exit code of is-system-running.
func TestProblemsEndWhenRepaired(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "repair", Machines: 1})
	console.Run(c, repairFiles, []console.Step{
		{"a bad update", "apply && sed -i s/sleep/false/ shop/* && apply", console.AtOnce, 9, ""},
		{"", "verdict", console.AtOnce, 1, "was rolled back"},
		{"the good files", "sed -i s/false/sleep/ shop/* && apply && verdict", console.AtOnce, 0, ""},
		{"a bad new unit", "cp extra.service shop; apply", console.AtOnce, 9, ""},
		{"", "verdict", cluster.Soon, 1, "application shop release 3 was rolled back"},
		{"the files without it", "rm shop/extra.service && apply && verdict", console.AtOnce, 0, ""},

		{"a failure", "clusterctl start ./extra.service; verdict", console.AtOnce, 1, "extra"},
		{"", "clusterctl list-units -o json", cluster.Soon, 0, `"finished": true`},
		{"is intended", "clusterctl status --acknowledge extra -m later && verdict", console.AtOnce, 0, "acknowledged: extra"},
		{"another is not", "clusterctl start --no-block ./loop.service", console.AtOnce, 0, ""},
		{"", "verdict", cluster.Soon, 1, `loop keeps restarting.*[3-9] times.*acknowledged: extra`},
		{"both end", "clusterctl destroy extra && clusterctl lab shell m1 -- touch /run/mended", console.AtOnce, 0, ""},
		{"", "verdict", 30 * time.Second, 0, ""},
		{"", "clusterctl lab shell m1 -- journalctl -u clusterd", cluster.Failover, 0, "acknowledgement ended"},
		{"the failure comes back", "clusterctl start ./extra.service; verdict", console.AtOnce, 1, "degraded\nextra"},
	})
}

const strandedFiles = `
-- shop/compose.yaml --
services:
  db:
    image: busybox
    command: sleep infinity
    volumes: [rows:/data]
    healthcheck: {test: [CMD, "true"], interval: 1s}
  app:
    image: busybox
    command: sleep infinity
    depends_on:
      db: {condition: service_healthy}
volumes:
  rows:
-- functions --
others() { for m in m1 m2; do clusterctl machine $1 $m || return; done; }
`

func TestNoWaitIsInVain(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "invain", Machines: 3})
	console.Run(c, strandedFiles, []console.Step{{"three members", "clusterctl status", cluster.Failover, 0, "3 of 3 alive"}})
	c.Check(c.Lab.Pause("m2"))
	c.Check(c.Lab.Pause("m3"))
	resumed := make(chan error, 2)
	time.AfterFunc(4*time.Second, func() {
		resumed <- c.Lab.Resume("m2")
		resumed <- c.Lab.Resume("m3")
	})
	const read = "clusterctl --endpoint unix://$SOCKET list-machines"
	console.Run(c, strandedFiles, []console.Step{{"a read outlasts a stall", read, console.AtOnce, 0, "m3"}})
	c.Check(<-resumed)
	c.Check(<-resumed)
	console.Run(c, strandedFiles, []console.Step{
		{"", "clusterctl is-system-running", cluster.Failover, 0, ""},
		{"a project on m3", "others cordon && clusterctl apply --yes shop && others uncordon", console.AtOnce, 0, ""},
		{"", "clusterctl lab kill m3", console.AtOnce, 0, ""},
		{"the client starts without its database", "clusterctl exec shop-app echo runs", cluster.Failover, 0, "runs"},
	})
}
