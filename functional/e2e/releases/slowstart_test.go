package releases

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const slowDatabaseFiles = `
-- shop/compose.yaml --
services:
  db:
    image: busybox
    command: sh -c 'sleep 120; exec httpd -f -h /etc'
    expose: [80]
    volumes: ["data:/data"]
    stop_signal: SIGKILL
  web:
    image: busybox
    command: sh -ec 'wget -qO- db/hostname; test ! -e /tmp/web.pid; echo 1 >/tmp/web.pid; echo >>/runs; sleep 1d'
    depends_on: [db]
    restart: always
    stop_signal: SIGKILL
volumes: {data: {}}
-- functions --
runs() { clusterctl exec shop-web wc -l /runs; }
`

// TestClientOfASlowDatabase has a client use up its retries, and then leave a PID file in a crash.
func TestClientOfASlowDatabase(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "slowstart", Machines: 1})
	console.Run(c, slowDatabaseFiles, []console.Step{
		{"", "clusterctl apply -y --no-block shop", console.AtOnce, 0, ""},
		{"the pause names a way out", "clusterctl journal shop-web", 3 * time.Minute, 0, "--force-recreate"},
		{"the release waits", "clusterctl history --set shop", 3 * time.Minute, 0, `\bgood\b`},
		{"", "runs && clusterctl lab shell m1 -- systemctl kill -s KILL shop-web", console.AtOnce, 0, "1 /runs"},
		{"only the PID file is gone", "runs", cluster.Soon, 0, "2 /runs"},
	})
}
