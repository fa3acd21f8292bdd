package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const clinicFiles = `
-- clinic/compose.yaml --
x-base: &base {image: busybox, stop_signal: SIGKILL, command: httpd -f}
services:
  db:
    <<: *base
    healthcheck: {test: ls /tmp/ok, interval: 1s, retries: 1}
    x-cluster: {MachineID: m1}
  app:
    <<: *base
    depends_on: {db: {condition: service_healthy}}
    healthcheck: {test: curl localhost, interval: 1s, retries: 1}
    pre_stop: [{command: sh -c "exit 3"}]
    x-cluster: {MachineID: m2, UpdateSettle: 1s}
  eager:
    <<: *base
    command: sh -c 'echo >>/data/runs; test $$(wc -l </data/runs) -gt 2 && exec httpd -f'
    volumes: [/data]
    deploy: {restart_policy: {delay: 1s}}
    x-cluster: {MachineID: m1, UpdateSettle: 1s}
-- functions --
compose() { (cd clinic && clusterctl compose "$@"); }
`

// TestComposeHealth has a database that recovers only when the test lets it.
func TestComposeHealth(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "clinic", Machines: 2}))
	console.Run(c, clinicFiles, []console.Step{
		{"a failed check ends the wait, and early exits are retried", "clusterctl apply -y clinic", console.AtOnce, 1, "apply clinic-db.service: release 1 failed on m1: it is unhealthy"},
		{"", "clusterctl is-active clinic-app", console.AtOnce, 3, "inactive"},
		{"the program runs on", "clusterctl exec clinic-db touch /tmp/ok", console.AtOnce, 0, ""},
		{"", "clusterctl list-units clinic-db", cluster.Soon, 0, " healthy"},
		{"a new service must pass its check", "clusterctl apply -y clinic", console.AtOnce, 1, "never passed its healthcheck.*curl: not found"},

		{"", "clusterctl exec clinic-db rm /tmp/ok", console.AtOnce, 0, ""},
		{"", "clusterctl list-units clinic-db", cluster.Soon, 0, "unhealthy"},
		{"", "clusterctl lab kill m2 && clusterctl lab start m2", console.AtOnce, 0, ""},
		{"the order holds after a power cut", "clusterctl list-units clinic-app", cluster.Failover, 0, "waits for its dependency clinic-db"},
		{"", "clusterctl exec clinic-db touch /tmp/ok", console.AtOnce, 0, ""},
		{"", "clusterctl is-active clinic-app", cluster.Failover, 0, "active"},

		{"", "clusterctl exec clinic-db rm /tmp/ok", console.AtOnce, 0, ""},
		{"restart waits for health, too", "compose restart db app", console.AtOnce, 1, "db is unhealthy"},
		{"a failed hook is reported", "compose down", console.AtOnce, 0, `pre_stop of app failed on m2 with "exit code 3"`},
	})
}
