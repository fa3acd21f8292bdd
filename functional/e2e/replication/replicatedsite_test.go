package replication

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
)

const replicatedSite = `
-- site/compose.yaml --
services:
  web:
    image: busybox
    stop_signal: SIGKILL
    restart: always
    command: ${PROGRAM:-httpd} -f -p 8080 -h /data
    healthcheck: {test: "nc 127.0.0.1 8080 </dev/null", interval: 1s}
    volumes: ["data:/data"]
    x-cluster: {Route: site.example.test, RoutePort: 8080}
volumes:
  data:
    x-cluster: {Copies: 2}
-- functions --
write() { clusterctl exec site-web sh -c "echo $1 >/data/index.html"; }
visit() { clusterctl lab shell "$1" -- curl -sSk -m 3 --resolve "site.example.test:443:10.77.0.1${1#m}" https://site.example.test/; }
`

// TestSiteKeepsItsData follows a compose project with a route and a replicated volume, beside a firewall.
//
//test:main a bad update, a power cut and a restore of data
func TestSiteKeepsItsData(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "site"}))
	console.Run(c, replicatedSite, []console.Step{
		{"each machine serves the route", "clusterctl ingress enable && clusterctl apply -y site && write first", console.AtOnce, 0, ""},
		{"", "visit m1 && visit m2 && visit m3", cluster.Soon, 0, "^(first\n){3}$"},
		{"a bad update is rolled back", "PROGRAM=false clusterctl apply -y site", console.AtOnce, 9, ""},
		{"", "visit m1", cluster.Soon, 0, "^first\n$"},
	})
	primary, standby := storage.InSync(c, "site_data")
	c.Eventually("the page arrives on "+standby, cluster.Soon, func() (string, bool) {
		out, code := c.On(standby, "sh", "-c", `for s in /var/lib/nsrun/pool/*/snapshots/*; do
grep first $s/site_data/index.html && ! grep -qF ${s##*/} $s/../../state && exit; done`) // the state names an incomplete one
		return out, code == 0
	})
	c.CutPower(primary)
	console.Run(c, replicatedSite, []console.Step{
		{"the standby takes over", "visit " + standby, cluster.CopyFailover, 0, "^first\n$"},
		{"a snapshot undoes a mistake", "clusterctl volume snapshot site_data >taken && write mistake && visit " + standby, console.AtOnce, 0, "mistake\n$"},
		{"", "clusterctl volume restore site_data --at $(cut -d' ' -f2 taken) --stop", console.AtOnce, 0, ""},
		{"", "visit " + standby, cluster.Soon, 0, "^first\n$"},
	})
}
