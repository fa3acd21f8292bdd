package functional

import (
	"testing"
	"time"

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
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "repair", Machines: 1})
	c.types(repairFiles, []typed{
		{"a bad update", "apply && sed -i s/sleep/false/ shop/* && apply", atOnce, 9, ""},
		{"", "verdict", atOnce, 1, "was rolled back"},
		{"the good files", "sed -i s/false/sleep/ shop/* && apply && verdict", atOnce, 0, ""},
		{"a bad new unit", "cp extra.service shop; apply", atOnce, 9, ""},
		{"", "verdict", soon, 1, "application shop release 3 was rolled back"},
		{"the files without it", "rm shop/extra.service && apply && verdict", atOnce, 0, ""},

		{"a failure", "clusterctl start ./extra.service; verdict", atOnce, 1, "extra"},
		{"", "clusterctl list-units -o json", soon, 0, `"finished": true`},
		{"is intended", "clusterctl status --acknowledge extra -m later && verdict", atOnce, 0, "acknowledged: extra"},
		{"another is not", "clusterctl start --no-block ./loop.service", atOnce, 0, ""},
		{"", "verdict", soon, 1, `loop keeps restarting.*[3-9] times.*acknowledged: extra`},
		{"both end", "clusterctl destroy extra && clusterctl lab shell m1 -- touch /run/mended", atOnce, 0, ""},
		{"", "verdict", 30 * time.Second, 0, ""},
		{"", "clusterctl lab shell m1 -- journalctl -u clusterd", failover, 0, "acknowledgement ended"},
		{"the failure comes back", "clusterctl start ./extra.service; verdict", atOnce, 1, "degraded\nextra"},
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
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "invain", Machines: 3})
	c.types(strandedFiles, []typed{{"three members", "clusterctl status", failover, 0, "3 of 3 alive"}})
	c.check(c.lab.Pause("m2"))
	c.check(c.lab.Pause("m3"))
	resumed := make(chan error, 2)
	time.AfterFunc(4*time.Second, func() {
		resumed <- c.lab.Resume("m2")
		resumed <- c.lab.Resume("m3")
	})
	const read = "clusterctl --endpoint unix://$SOCKET list-machines"
	c.types(strandedFiles, []typed{{"a read outlasts a stall", read, atOnce, 0, "m3"}})
	c.check(<-resumed)
	c.check(<-resumed)
	c.types(strandedFiles, []typed{
		{"", "clusterctl is-system-running", failover, 0, ""},
		{"a project on m3", "others cordon && clusterctl apply --yes shop && others uncordon", atOnce, 0, ""},
		{"", "clusterctl lab kill m3", atOnce, 0, ""},
		{"the client starts without its database", "clusterctl exec shop-app echo runs", failover, 0, "runs"},
	})
}
