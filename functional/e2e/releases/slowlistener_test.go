package releases

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const slowListenerFiles = `
-- compose.yaml --
name: shop
x-service: &service
  image: busybox
  init: true
  restart: always
  expose: [80]
  volumes: ["db:/d"]
  environment: {V: "${V:-1}"}
services:
  db:
    <<: *service
    command: sh -c 'echo rows >/d/index.html; while test -e /d/hold; do sleep 0.2; done; exec httpd -f -h /d'
  worker: {<<: *service, command: sleep infinity}
volumes: {db: {}}
-- functions --
in_worker() { clusterctl exec shop-worker -- "$@"; }
query() { in_worker timeout 5 wget -qO- http://db/; }
`

// TestDatabaseIsNotGoodBeforeItListens has a database without a health check or a route, and a worker
// that exposes the same port, but never opens it.
func TestDatabaseIsNotGoodBeforeItListens(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "listener", Machines: 1}))
	const starts = "degraded.*shop-db is still starting on m1: it does not accept connections yet\n"
	console.Run(c, slowListenerFiles, []console.Step{
		{"", "clusterctl compose up -d && query && in_worker touch /d/hold", console.AtOnce, 0, "rows"},
		{"an update is not good yet", "V=2 timeout 30 clusterctl compose up -d", console.AtOnce, 124, "does not accept"},
		{"", "! query && clusterctl is-system-running 2>&1", cluster.Soon, 1, starts},
		{"", "in_worker rm /d/hold && V=2 clusterctl compose up -d && query", console.AtOnce, 0, "rows"},
		{"", "! clusterctl is-system-running 2>&1 | grep shop-", console.AtOnce, 0, ""},
		{"a power cut", "in_worker sh -c 'touch /d/hold; sync -f /d'", console.AtOnce, 0, ""},
		{"", "clusterctl lab kill m1 && clusterctl lab start m1", console.AtOnce, 0, ""},
		{"", "! query && clusterctl is-system-running 2>&1", 2 * cluster.Failover, 1, starts},
		{"nor is an apply without changes", "V=2 timeout 10 clusterctl compose up -d", console.AtOnce, 124, "does not accept"},
		{"", "in_worker rm /d/hold", console.AtOnce, 0, ""},
		{"", "query && ! clusterctl is-system-running 2>&1 | grep shop-", cluster.Soon, 0, "rows"},
	})
}
