package releases

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const turnsFiles = `
-- compose.yaml --
name: shop
x-service: &service
  image: busybox
  init: true
  restart: always
  volumes: ["db:/d"]
  x-cluster: {UpdateSettle: 2s}
services:
  db: {<<: *service, command: sleep infinity}
  migrate:
    <<: *service
    restart: "no"
    command: sh -c 'echo begin ${V:-1} >>/d/log; while test -e /d/hold; do sleep 0.2; done; echo end ${V:-1} >>/d/log'
  api:
    <<: *service
    command: sh -c 'test ${V:-1} != bad && exec sleep infinity'
    environment: {V: "${V:-1}"}
    depends_on: {migrate: {condition: service_completed_successfully}}
  mail: {<<: *service, command: sleep infinity, environment: {V: "${V:-1}"}}
volumes: {db: {}}
-- functions --
in_db() { clusterctl exec shop-db -- "$@"; }
log() { echo $(in_db cat /d/log); }
hold() { in_db sh -c 'touch /d/hold; : >/d/log'; }
up() { (V=$1 clusterctl compose up -d $2; echo exit $?) >$1.out 2>&1 & }
runs() { echo $(for s in api mail; do clusterctl exec shop-$s -- sh -c 'echo $V'; done); }
`

// TestDeploymentsTakeTurns has pipelines deploy while a migration runs, which the file hold prolongs.
func TestDeploymentsTakeTurns(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "turns", Machines: 1}))
	console.Run(c, turnsFiles, []console.Step{
		{"a migration runs", "clusterctl compose up -d && hold && up 2 api", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 2\n$"},
		{"later deployments wait", "up bad api", console.AtOnce, 0, ""},
		{"", "cat bad.out", cluster.Soon, 0, "waiting for release 2 of shop, from .*--interrupt"},
		{"", "up 4 mail", console.AtOnce, 0, ""},
		{"", "cat 4.out", cluster.Soon, 0, "waiting for release 2 of shop, from .*and 1 more"},
		{"each gets its own result", "in_db rm /d/hold", console.AtOnce, 0, ""},
		{"", "tail -qn1 2.out bad.out 4.out", cluster.Failover, 0, "exit 0\nexit 9\nexit 0\n$"},
		{"", "log; runs", console.AtOnce, 0, "begin 2 end 2 begin bad end bad\n.*2 4\n$"},

		{"a rollback lets the migration finish", "hold && up 5 api", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 5\n$"},
		{"", "up 6 mail", console.AtOnce, 0, ""},
		{"", "cat 6.out", cluster.Soon, 0, "waiting for release 5"},
		{"", "clusterctl rollback --set shop --timeout 3s", console.AtOnce, 124, "lets shop-migrate.service finish"},
		{"", "cat 6.out", cluster.Soon, 0, "canceled before its turn by release 7.*exit 1"},
		{"", "in_db rm /d/hold", console.AtOnce, 0, ""},
		{"", "clusterctl list-sets; log; runs", cluster.Soon, 0, "good.*begin 5 end 5\n.*2 4\n$"},
		{"a second one goes further back", "clusterctl rollback --set shop && runs", console.AtOnce, 0, "2 1\n$"},
		{"", "clusterctl rollback --set shop && runs", console.AtOnce, 0, "1 1\n$"},

		{"only the flag ends a job", "hold && up 7 api", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 7\n$"},
		{"", "timeout 3 clusterctl compose down", console.AtOnce, 124, "waiting for release 10 .*--interrupt"},
		{"", "up 8 --interrupt", console.AtOnce, 0, ""},
		{"", "log", cluster.Soon, 0, "begin 7 begin 8\n$"},
		{"", "clusterctl compose down --interrupt", console.AtOnce, 0, ""},
	})
}

const secondJobFile = `-- compose.override.yaml --
services:
  seed: {image: busybox, command: "sh -c 'sleep 3; test ${V:-1} = 1'"}
  api: {depends_on: {seed: {condition: service_completed_successfully}}}
`

// TestFailedReleaseLetsItsJobFinish has one job fail while another one migrates.
func TestFailedReleaseLetsItsJobFinish(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "ownjob", Machines: 1}))
	console.Run(c, turnsFiles+secondJobFile, []console.Step{
		{"the migration goes on", "clusterctl compose up -d && hold && up 2", console.AtOnce, 0, ""},
		{"", "cat 2.out", cluster.Failover, 0, "release 2 has failed, and lets shop-migrate.*--interrupt"},
		{"", "in_db rm /d/hold", console.AtOnce, 0, ""},
		{"", "cat 2.out; log", cluster.Soon, 0, "not undone: shop-migrate.*exit 9\n.*begin 2 end 2\n$"},
		{"", "runs", console.AtOnce, 0, "1 1\n$"},

		{"a rollback spares it, too", "hold && up 3", console.AtOnce, 0, ""},
		{"", "cat 3.out", cluster.Failover, 0, "release 3 has failed"},
		{"", "clusterctl rollback --set shop --timeout 3s", console.AtOnce, 124, "lets shop-migrate.service finish"},
		{"the flag does not", "clusterctl rollback --set shop --interrupt && log", console.AtOnce, 0, "begin 3\n$"},
	})
}
