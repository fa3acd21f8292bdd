package releases

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// verdictFiles has a site whose health check has docker's default settings. Its program runs $1 in the
// background, $2 seconds after its start.
const verdictFiles = `
-- run.sh --
exits() { kill -KILL $server; }
hangs() { kill -STOP $server; }
sickens() { rm /tmp/w/index.html; }
closes() { touch /tmp/stay; exits; }
stumbles() { touch /tmp/stumble; }
if [ $1 = check ]; then ! rm /tmp/stumble 2>/dev/null && wget -qO- 127.0.0.1:8080; exit; fi
if [ $1 = slow ]; then sleep $2; fi
mkdir -p /tmp/w; echo $1 >/tmp/w/index.html
httpd -f -p 8080 -h /tmp/w & server=$!
(sleep $2; $1 2>/dev/null) &
wait $server
test -e /tmp/stay && exec sleep infinity
-- compose.yaml --
services:
  web:
    image: busybox
    stop_signal: SIGKILL
    command: sh /run.sh DOES
    volumes: ["./run.sh:/run.sh:ro"]
    healthcheck: {test: "sh /run.sh check"}
    deploy: {replicas: COUNT}
    x-cluster: {Route: NAME.example.test, RoutePort: 8080}
-- plain.service --
[Service]
ExecStart=/usr/bin/nsrun run --rm --replace --name NAME-%i -p 8080 -v /var/lib/run.sh:/run.sh:ro \
  --health-cmd "sh /run.sh check" busybox sh /run.sh DOES
KillSignal=SIGKILL
[X-Cluster]
Instances=COUNT
Route=NAME.example.test
RoutePort=8080
-- functions --
prepare() { clusterctl ingress enable && clusterctl lab shell m1 -- sh -c 'cat >/var/lib/run.sh' <run.sh; }
deploy() { # NAME FORM COUNT DOES
	mkdir -p $1; fill="s/NAME/$1/; s/COUNT/$3/; s/DOES/$4/"
	case $2 in
	plain) sed "$fill" plain.service >$1/$1@.service ;;
	*) sed "$fill" compose.yaml >$1/compose.yaml; cp run.sh $1 ;;
	esac
	clusterctl apply -y $1
}
visit() { clusterctl lab shell m1 -- curl -fsSk -m 5 --resolve $1.example.test:443:10.77.0.11 https://$1.example.test/; }
visits() { for i in 1 2 3 4 5 6; do visit $1; done; }
`

// TestBadVersionsAreNotGood updates one site for each kind of bad version, and two for good ones. Package
// sim has all combinations with the form and the number of replicas.
func TestBadVersionsAreNotGood(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "verdict", Machines: 1}))
	console.Run(c, verdictFiles, []console.Step{{"", "prepare", console.AtOnce, 0, ""}})
	var sites sync.WaitGroup
	defer sites.Wait()
	shapes := []string{"compose 3", "plain 1", "compose 1", "plain 3"}
	update := func(does string, code int, page string) {
		name := strings.ReplaceAll(does, " ", "")
		deploy := fmt.Sprintf("deploy %s %s ", name, shapes[0])
		shapes = append(shapes[1:], shapes[0])
		rows := []console.Step{
			{does, deploy + "'good 0'", console.AtOnce, 0, ""},
			{"", deploy + "'" + does + "'", console.AtOnce, code, ""},
			{"", "visits " + name, cluster.Soon, 0, "^(" + page + "\n){6}$"},
		}
		sites.Go(func() { console.Run(c, verdictFiles, rows) })
	}
	for _, defect := range []string{"exits", "hangs", "sickens", "closes"} {
		for _, after := range []string{"0", "3", "9"} {
			update(defect+" "+after, 9, "good")
		}
	}
	update("slow 25", 0, "slow")
	update("stumbles 9", 0, "stumbles")
}

// TestVisitorsAvoidAFailingVersion looks at the time between a version's first failed check and its rollback.
func TestVisitorsAvoidAFailingVersion(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "doubted", Machines: 1}))
	console.Run(c, verdictFiles, []console.Step{
		{"", "prepare && deploy shop compose 3 'good 0'", console.AtOnce, 0, ""},
		{"", "sed -i 's/good 0/sickens 5/' shop/compose.yaml && clusterctl apply -y --no-block shop", console.AtOnce, 0, ""},
		{"status knows", "clusterctl status", cluster.Failover, 0, "health check fails: exit 1"},
		{"the old instances get all requests", "visits shop", cluster.Soon, 0, "^(good\n){6}$"},
		{"nothing is killed", "clusterctl list-units 'shop-web@*' | grep -cw healthy", console.AtOnce, 0, `\b3\n$`},
		{"a rollback need not wait", "clusterctl rollback --set shop && visits shop", console.AtOnce, 0, "(good\n){6}$"},
	})
}

// TestApplyFailsWhileItsSiteIsDown has a version without a health check, whose defect comes after its watch.
func TestApplyFailsWhileItsSiteIsDown(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "unchecked", Machines: 1})
	console.Run(c, verdictFiles, []console.Step{
		{"", "sed -i /healthcheck/d compose.yaml && prepare && deploy shop compose 1 'hangs 20'", console.AtOnce, 0, ""},
		{"", "visit shop; clusterctl status", 2 * cluster.Failover, 0, "shop.example.test is down"},
		{"without changes", "clusterctl apply -y shop", console.AtOnce, 1, "shop.example.test is down.*does not answer"},
		{"a repair is good", "deploy shop compose 1 'good 0' && visit shop", console.AtOnce, 0, "is good\ngood\n$"},
	})
}

const newServiceFiles = `
-- set/early.service --
[Service]
ExecStart=/bin/sh -c "sleep 2; exit 1"
-- loop/loop.service --
[Service]
ExecStart=/bin/sh -c "sleep 4; exit 1"
Restart=always
-- mended/mended.service --
[Service]
ExecStart=/bin/sh -c "test -e /run/mended && exec sleep infinity"
Restart=always
RestartSec=20
-- slow.service --
[Service]
ExecStart=/bin/sh -c "sleep 14; exit 1"
Restart=always
-- single.service --
[Service]
ExecStart=/bin/sh -c "sleep 2; exit 1"
-- sick.container --
[Container]
Image=busybox
Exec=sh -c "touch /tmp/ok; sleep 3; rm /tmp/ok; exec sleep infinity"
HealthCmd=ls /tmp/ok
HealthInterval=10s
HealthRetries=1
StopSignal=SIGKILL
-- well.container --
[Container]
Image=busybox
Exec=sleep infinity
HealthCmd=echo >>/tmp/checks
StopSignal=SIGKILL
`

func TestNewServicesAreWatched(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "watched", Machines: 1})
	console.Run(c, newServiceFiles, []console.Step{
		{"", "clusterctl start slow.service", console.AtOnce, 0, ""},
		{"", "clusterctl apply -y mended", console.AtOnce, 1, "mended.service"},
		{"a new service exits", "clusterctl apply -y set", console.AtOnce, 1, "early.service"},
		{"also at the second try", "clusterctl apply -y set", console.AtOnce, 1, "early.service"},
		{"", "clusterctl list-sets", console.AtOnce, 0, "failed"},
		{"a crash loop", "clusterctl apply -y loop", console.AtOnce, 1, "loop.service"},
		{"", "clusterctl wait loop && clusterctl apply -y loop", console.AtOnce, 1, "loop.service"},
		{"", "clusterctl show -p NRestarts --value loop", cluster.Soon, 0, "[1-9]"},
		{"", "clusterctl wait --for=healthy --timeout 8s loop", console.AtOnce, 124, "not healthy"},
		{"a file without a set", "clusterctl apply -y single.service", console.AtOnce, 1, "single.service"},
		{"start does not watch", "clusterctl start single", console.AtOnce, 0, ""},
		{"a check fails after its first success", "clusterctl apply -y sick.container", console.AtOnce, 1, "/tmp/ok"},
		{"", "clusterctl apply -y sick.container", console.AtOnce, 1, "/tmp/ok"},
		{"a loop that is slower than the watch", "clusterctl apply -y slow.service", console.AtOnce, 1, "slow.service"},
		{"also right after a crash", "clusterctl wait slow && clusterctl apply -y slow.service", console.AtOnce, 1, "slow.service"},
		{"a repaired one is good", "clusterctl lab shell m1 -- touch /run/mended && clusterctl apply -y mended", console.AtOnce, 0, ""},
		{"a good one is checked closely", "clusterctl apply -y well.container", console.AtOnce, 0, ""},
		{"", "clusterctl exec well wc -l /tmp/checks", console.AtOnce, 0, `\b[4-9] /tmp`},
		{"and then no longer", `clusterctl list-units -o json well | grep '"watch"'`, cluster.Soon, 1, ""},
	})
}
