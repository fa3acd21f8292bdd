package functional

import (
	"testing"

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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "site"}))
	c.types(replicatedSite, []typed{
		{"each machine serves the route", "clusterctl ingress enable && clusterctl apply -y site && write first", atOnce, 0, ""},
		{"", "visit m1 && visit m2 && visit m3", soon, 0, "^(first\n){3}$"},
		{"a bad update is rolled back", "PROGRAM=false clusterctl apply -y site", atOnce, 9, ""},
		{"", "visit m1", soon, 0, "^first\n$"},
	})
	primary, standby := c.inSync("site_data")
	c.eventually("the page arrives on "+standby, soon, func() (string, bool) {
		out, code := c.on(standby, "sh", "-c", `for s in /var/lib/nsrun/pool/*/snapshots/*; do
grep first $s/site_data/index.html && ! grep -qF ${s##*/} $s/../../state && exit; done`) // the state names an incomplete one
		return out, code == 0
	})
	c.cutPower(primary)
	c.types(replicatedSite, []typed{
		{"the standby takes over", "visit " + standby, copyFailover, 0, "^first\n$"},
		{"a snapshot undoes a mistake", "clusterctl volume snapshot site_data >taken && write mistake && visit " + standby, atOnce, 0, "mistake\n$"},
		{"", "clusterctl volume restore site_data --at $(cut -d' ' -f2 taken) --stop", atOnce, 0, ""},
		{"", "visit " + standby, soon, 0, "^first\n$"},
	})
}
