package functional

import (
	"testing"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "listener", Machines: 1}))
	const starts = "degraded.*shop-db is still starting on m1: it does not accept connections yet\n"
	c.types(slowListenerFiles, []typed{
		{"", "clusterctl compose up -d && query && in_worker touch /d/hold", atOnce, 0, "rows"},
		{"an update is not good yet", "V=2 timeout 30 clusterctl compose up -d", atOnce, 124, "does not accept"},
		{"", "! query && clusterctl is-system-running 2>&1", soon, 1, starts},
		{"", "in_worker rm /d/hold && V=2 clusterctl compose up -d && query", atOnce, 0, "rows"},
		{"", "! clusterctl is-system-running 2>&1 | grep shop-", atOnce, 0, ""},
		{"a power cut", "in_worker sh -c 'touch /d/hold; sync -f /d'", atOnce, 0, ""},
		{"", "clusterctl lab kill m1 && clusterctl lab start m1", atOnce, 0, ""},
		{"", "! query && clusterctl is-system-running 2>&1", 2 * failover, 1, starts},
		{"nor is an apply without changes", "V=2 timeout 10 clusterctl compose up -d", atOnce, 124, "does not accept"},
		{"", "in_worker rm /d/hold", atOnce, 0, ""},
		{"", "query && ! clusterctl is-system-running 2>&1 | grep shop-", soon, 0, "rows"},
	})
}
