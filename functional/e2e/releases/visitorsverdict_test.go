package releases

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// uncheckedFiles has a site without a health check, as a container and as a plain service.
const uncheckedFiles = `
-- compose.yaml --
services:
  web:
    image: busybox
    init: true
    command: /site NAME
    environment: {FAULT: "DOES", VERSION: "NUMBER"}
    volumes: ["/var/lib/site:/site:ro"]
    deploy: {replicas: COUNT}
    x-cluster: {Route: NAME.example.test, RoutePort: 8080}
-- plain.service --
[Service]
Environment=FAULT=DOES VERSION=NUMBER
ExecStart=/var/lib/site NAME
DynamicUser=yes
[X-Cluster]
Network=NAME.network
Instances=COUNT
Route=NAME.example.test
RoutePort=8080
-- functions --
deploy() { # NAME FORM COUNT NUMBER DOES FLAGS
	mkdir -p $1; fill="s/NAME/$1/; s/COUNT/$3/; s/NUMBER/$4/; s/DOES/$5/"
	case $2 in
	plain) sed "$fill" plain.service >$1/$1@.service; printf '[Network]\nDriver=overlay\n' >$1/$1.network ;;
	*) sed "$fill" compose.yaml >$1/compose.yaml ;;
	esac
	clusterctl apply -y $6 $1
}
`

// traffic is what the visitors of one site have got.
type traffic struct {
	requests, failed int
	first, last      time.Time // of the failures
}

// shop visits a site until stop is called. All its visitors have one address, so they are one client to the
// ingress, but their browsers differ. Each third request is a POST.
func shop(v website.Visitor, host string) (stop func() traffic) {
	ctx, cancel := context.WithCancel(v.Context())
	var got traffic
	var visiting sync.WaitGroup
	visiting.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
			method := []string{http.MethodGet, http.MethodGet, http.MethodPost}[got.requests%3]
			hasFailed := !isServed(v, method, "https://"+host+"/cart", fmt.Sprint("browser ", got.requests%8))
			got.requests++
			if hasFailed {
				got.failed++
				got.last = time.Now()
			}
			if hasFailed && got.failed == 1 {
				got.first = got.last
			}
		}
	})
	return func() traffic {
		cancel()
		visiting.Wait()
		return got
	}
}

func isServed(v website.Visitor, method, url, browser string) bool {
	ctx, cancel := context.WithTimeout(v.Context(), 5*time.Second)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return false
	}
	r.Header.Set("User-Agent", browser)
	answer, err := v.Client.Do(r)
	if err != nil {
		return false
	}
	answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// TestVisitorsJudgeARelease updates one site for each kind of bad version. Package sim has all combinations with
// the form, the number of replicas and the visitors.
func TestVisitorsJudgeARelease(t *testing.T) {
	c := cluster.BootUnchecked(t, "judged", 2)
	v := website.Visit(c, "10.77.0.12", false)
	var sites sync.WaitGroup
	defer sites.Wait()
	for _, bad := range []struct {
		fault, shape, says string
		isProbed           bool
	}{
		{"500", "compose 3", "responds with 500, but responded with 200 before", true},
		{"404", "plain 1", "responds with 404.*--allow-status-change", true},
		{"502", "compose 1", "responds with 502", true},
		{"hangs", "plain 3", "does not respond within 10s", true},
		{"third", "plain 1", `responds with 500 for \d+ of \d+ probes`, true},
		{"post", "compose 3", `fails \d+ of \d+ visitors' writes`, false},
		{"later", "compose 1", "responds with 500", false},
	} {
		sites.Go(func() {
			name := "site" + bad.fault
			deploy := fmt.Sprintf("deploy %s %s ", name, bad.shape)
			console.Run(c, uncheckedFiles, []console.Step{{bad.fault, deploy + "1 none", console.AtOnce, 0, ""}})
			v.Gets("https://"+name+".example.test/", name)
			stop := shop(v, name+".example.test")
			cluster.Pause(c, 5*time.Second) // so that the old version has a history
			console.Run(c, uncheckedFiles, []console.Step{
				{bad.fault, deploy + "2 " + bad.fault, console.AtOnce, 9, bad.says},
				{"history agrees", "clusterctl history --set " + name, console.AtOnce, 0, `\n2\s+rolled back`},
			})
			got := stop()
			t.Logf("%s, %s: %d of %d requests failed, within %v", bad.fault, bad.shape, got.failed, got.requests, got.last.Sub(got.first))
			if bad.isProbed && got.failed > 0 {
				t.Errorf("%s: visitors meet a fault that a probe can find", bad.fault)
			}
		})
	}
}

func TestGoodUpdatesStay(t *testing.T) {
	c := cluster.BootUnchecked(t, "controls", 1)
	v := website.Visit(c, "10.77.0.11", false)
	var sites sync.WaitGroup
	defer sites.Wait()
	shapes := map[string]string{"slow": "compose 1", "401": "plain 1", "404": "compose 2", "few": "plain 2"}
	for fault, shape := range shapes {
		sites.Go(func() {
			name := "site" + fault
			deploy := fmt.Sprintf("deploy %s %s ", name, shape)
			console.Run(c, uncheckedFiles, []console.Step{{fault, deploy + "1 " + fault, console.AtOnce, 0, "is good"}})
			defer shop(v, name+".example.test")()
			defer v.Load("https://"+name+".example.test/error", 10)() // a stranger
			console.Run(c, uncheckedFiles, []console.Step{{fault, deploy + "2 " + fault, console.AtOnce, 0, "is good"}})
		})
	}
	console.Run(c, uncheckedFiles, []console.Step{
		{"a first release with errors", "deploy broken compose 1 1 500", console.AtOnce, 10, "not known whether it works: broken.example.test responds with 500"},
		{"history agrees", "clusterctl history --set broken", console.AtOnce, 0, `\n1\s+not known`},
		{"a fault of both versions", "deploy broken compose 1 2 500", console.AtOnce, 10, "the previous version failed too"},
		{"a repair", "deploy broken compose 1 3 none", console.AtOnce, 0, "is good"},
		{"an intended change", "deploy broken compose 1 4 503 --allow-status-change", console.AtOnce, 0, "is good"},
	})
}

const behindFrontFiles = `
-- shop/compose.yaml --
services:
  api:
    image: busybox
    init: true
    command: /site api
    environment: {FAULT: none}
    volumes: ["/var/lib/site:/site:ro"]
  front:
    image: busybox
    init: true
    command: /site front
    environment: {UPSTREAM: "api:8080", FAULT: sluggish}
    volumes: ["/var/lib/site:/site:ro"]
    x-cluster: {Route: shop.example.test, RoutePort: 8080}
`

func TestUnchangedSiteJudgesARelease(t *testing.T) {
	c := cluster.BootUnchecked(t, "front", 1)
	console.Run(c, behindFrontFiles, []console.Step{
		{"", "clusterctl apply -y shop", console.AtOnce, 0, "is good"},
		{"", "sed -i s/none/other/ shop/compose.yaml && clusterctl apply -y shop", console.AtOnce, 0, "is good"},
		{"", "sed -i s/other/500/ shop/compose.yaml && clusterctl apply -y shop", console.AtOnce, 9, "shop-front.*responds with 500"},
	})
	website.Visit(c, "10.77.0.11", false).Gets("https://shop.example.test/", "api")
}

// The only visitor stays with the old version, unless the ingress leads it to the surge instance in time.
func TestOneVisitorJudgesARelease(t *testing.T) {
	c := cluster.BootUnchecked(t, "lonely", 1)
	v := website.Visit(c, "10.77.0.11", false)
	console.Run(c, uncheckedFiles, []console.Step{{"", "deploy lonely compose 1 1 none", console.AtOnce, 0, ""}})
	for _, browser := range []string{"one", "two", "three"} {
		pid := c.Show("m1", "lonely-web", "MainPID")["MainPID"]
		ctx, stop := context.WithCancel(t.Context())
		var visiting sync.WaitGroup
		visiting.Go(func() {
			for tick := time.Tick(200 * time.Millisecond); ctx.Err() == nil; <-tick {
				isServed(v, http.MethodPost, "https://lonely.example.test/cart", browser)
			}
		})
		cluster.Pause(c, 3*time.Second)
		console.Run(c, uncheckedFiles, []console.Step{{browser, "deploy lonely compose 1 2 post", console.AtOnce, 9, "visitors' writes"}})
		stop()
		visiting.Wait()
		if now := c.Show("m1", "lonely-web", "MainPID")["MainPID"]; now != pid {
			t.Errorf("browser %s: the old instance was replaced", browser)
		}
	}
}

const wayBackFiles = `
-- functions --
deploy() { # COMMAND
	mkdir -p shop
	printf 'services:\n  db: {image: busybox, init: true, restart: always, command: "%s"}\n' "$1" >shop/compose.yaml
	printf '  web: {image: busybox, init: true, restart: always, scale: 2, depends_on: [db], command: "sleep 1d %s"}\n' ${#1} >>shop/compose.yaml
	clusterctl apply -y shop
}
problems() { clusterctl status | sed /^Events:/Q | grep -c 'rolled back'; }
runs() { clusterctl cat shop-db | grep -o 'sleep.*d'; }
`

func TestRollbackIsSafeToRepeat(t *testing.T) {
	c := cluster.BootUnchecked(t, "repeat", 1)
	console.Run(c, wayBackFiles, []console.Step{
		{"", "deploy 'sleep 1d' && deploy 'sleep 22d'", console.AtOnce, 0, ""},
		{"a service without anything to wait for gets few retries", "deploy false", console.AtOnce, 9, "also after 1 restarts"},
		{"", "clusterctl rollback --set shop && runs", console.AtOnce, 0, "runs release 2: release 3 was rolled back already.*sleep 22d"},
		{"so does a unit", "clusterctl rollback shop-db && runs", console.AtOnce, 0, "was rolled back already.*sleep 22d"},
		{"it is one problem", "problems", cluster.Soon, 0, `\b1\n$`},
		{"naming the release ends it", "clusterctl rollback --set shop 2 && runs", console.AtOnce, 0, "no longer a problem.*sleep 22d"},
		{"", "problems", cluster.Soon, 1, `\b0\n$`},
		{"", "clusterctl rollback --set shop 1 && runs", console.AtOnce, 0, "sleep 1d\n$"},
	})
}

const sharedSecretFiles = `
-- shop/.env --
PASSWORD=first-password
-- shop/compose.yaml --
x-all: &all
  image: busybox
  init: true
  environment: {PASSWORD: "${PASSWORD}"}
services:
  db: {<<: *all, command: sleep 1d}
  migrate: {<<: *all, command: "true ${PASSWORD}", depends_on: [db]}
  web:
    <<: *all
    command: sleep 1d
    scale: 3
    depends_on: {migrate: {condition: service_completed_successfully}}
`

func TestClientsRestartWithTheirDatabase(t *testing.T) {
	c := cluster.BootUnchecked(t, "together", 1)
	startsTogether := func() {
		t.Helper()
		starts := c.Must("m1", "systemctl", "show", "--value", "-p", "ExecMainStartTimestampMonotonic",
			"shop-db", "shop-web@1", "shop-web@2", "shop-web@3")
		var db, a, b, z time.Duration
		if _, err := fmt.Sscan(strings.Join(strings.Fields(starts), " "), &db, &a, &b, &z); err != nil {
			t.Fatal(err)
		}
		// One at a time, they would be a settle time apart.
		if spread := (max(a, b, z) - min(a, b, z)) * time.Microsecond; min(a, b, z) < db || spread >= 10*time.Second {
			t.Errorf("the database and its clients have started at\n%s", starts)
		}
	}
	console.Run(c, sharedSecretFiles, []console.Step{
		{"", "clusterctl apply -y shop", console.AtOnce, 0, ""},
		{"", "sed -i s/first/second/ shop/.env && clusterctl apply --dry-run shop", console.AtOnce, 8,
			`outage +shop-db.service shares the secret.*shop-web@3.*job +shop-migrate.service runs again`},
		{"", "clusterctl apply -y shop", console.AtOnce, 0, "is good"},
	})
	startsTogether()
	secret := regexp.MustCompile(`shop\S*PASSWORD\S*`).FindString(c.Ctl("secret", "list"))
	console.Run(c, sharedSecretFiles, []console.Step{{"", "echo third-password | clusterctl secret set " + secret, console.AtOnce, 0, ""}})
	startsTogether()
}
