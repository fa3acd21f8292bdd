package ingress

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/webclient"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// trafficSite is a cluster with two ingress machines, a shop of two replicas, and an inbox for alerts.
type trafficSite struct {
	website.Visitor
	alerts *diagnosis.Inbox
}

// TestRouteTraffic compares routes, status, alerts and the web page with what a client gets.
func TestRouteTraffic(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "traffic", Machines: 2})
	c.Install("site")
	c.Ctl("machine", "set", "m1", "edge=yes")
	c.Ctl("machine", "set", "m2", "edge=yes")
	c.Ctl("ingress", "enable", "--machines", "edge=yes")
	text := "[Service]\nExecStart=/var/lib/site shop\n" + website.Routed("shop.example.org") + "Conflicts=shop@*\n"
	c.Ctl("submit", c.File("shop@.service", text))
	c.Ctl("scale", "shop@", "2")
	s := trafficSite{website.Visit(c, cluster.PublicAddress("m1"), false), diagnosis.NewInbox(c)}
	c.Ctl("notify", "add", "phone", s.alerts.URL+"phone")
	c.Ctl("web", "--no-open", "--route", "cluster.example.org")
	s.Gets(website.ShopURL, "shop")
	s.statusSays("cluster: all is well", cluster.Failover)

	s.stopsWithoutAlert()
	s.failsInPart()
	s.countsWithoutOneProxy()
	s.startsSlowly()
}

func (s trafficSite) statusSays(text string, within time.Duration) {
	s.Helper()
	s.Eventually("status says "+text, within, func() (string, bool) {
		status := s.Ctl("status")
		return status, strings.Contains(status, text)
	})
}

// counts returns the shop's traffic, as a script reads it.
func (s trafficSite) counts() (requests, errors int) {
	var routes []struct {
		Name    string
		Traffic struct{ Requests, Errors int }
	}
	if err := json.Unmarshal([]byte(s.Ctl("routes", "--output", "json")), &routes); err != nil {
		s.Fatal(err)
	}
	shop := routes[len(routes)-1]
	return shop.Traffic.Requests, shop.Traffic.Errors
}

func (s trafficSite) stopsWithoutAlert() {
	const goesDown = "shop.example.org goes down"
	for command, want := range map[string]bool{
		"stop shop@1": false, "scale shop@ 1": false,
		"stop shop@1 shop@2": true, "unload shop@1 shop@2": true, "scale shop@ 0": true,
	} {
		if plan := s.Try(append(strings.Fields(command), "--dry-run")...); strings.Contains(plan.Stdout, goesDown) != want {
			s.Errorf("%s: %s", command, plan)
		}
	}
	s.Ctl("stop", "--yes", "shop@1", "shop@2")
	s.statusSays("cluster: 1 site is stopped", console.AtOnce)
	stop := s.Load(website.ShopURL, 2)
	s.Steadily("a stopped site is no fault", 25*time.Second, func() {}, func() (string, bool) {
		r := s.Try("is-system-running")
		return r.String(), r.Code == 0
	})
	if requests, failures := stop(); len(failures) != requests {
		s.Errorf("%d of %d requests to the stopped shop failed", len(failures), requests)
	}
	diagnosis.AdviceEnds(s.Visitor.Cluster, "shop@1 is not started", "clusterctl start shop@1")
	s.Ctl("scale", "shop@", "0")
	s.statusSays("is stopped: shop@ has no instances", cluster.Soon)
	diagnosis.AdviceEnds(s.Visitor.Cluster, "shop@ has no instances", "clusterctl scale shop@ 1")
	s.Ctl("scale", "shop@", "2")
	s.Gets(website.ShopURL, "shop")
	s.statusSays("cluster: all is well", cluster.Soon)
	s.alerts.Mu.Lock()
	defer s.alerts.Mu.Unlock()
	if told := fmt.Sprint(s.alerts.Got["phone"]); strings.Contains(told, "shop") {
		s.Errorf("the stop has raised an alert: %s", told)
	}
}

func (s trafficSite) failsInPart() {
	const problem = "partly down: many writes through m1 fail: shop@1 answers with status 502"
	onBoth := func(args ...string) {
		s.Must("m1", args...)
		s.Must("m2", args...)
	}
	requestsBefore, errorsBefore := s.counts()
	stop := s.Load(website.ShopURL, 3)
	onBoth("touch", "/run/shop.flaky")
	began := time.Now()
	s.statusSays(problem, 30*time.Second)
	s.Logf("named after %v", time.Since(began))
	s.alerts.With(s.Cluster, "phone", problem)
	admin := webclient.Teammate{Visitor: s.Visitor}.LogIn()
	admin.Sees("/", problem)
	admin.Sees("/", "%)<td")
	s.Steadily("the problem does not flicker", 20*time.Second, func() {}, func() (string, bool) {
		status := s.Ctl("status")
		return status, strings.Contains(status, problem)
	})
	onBoth("rm", "/run/shop.flaky")
	began = time.Now()
	s.statusSays("cluster: all is well", time.Minute)
	s.Logf("over after %v", time.Since(began))
	requests, failures := stop()
	s.Eventually("routes counts what the client has got", cluster.Soon, func() (string, bool) {
		requestsNow, errorsNow := s.counts()
		// The end of the load may cut one request short, before or after the proxy has seen it.
		missing := requests - (requestsNow - requestsBefore)
		cut := len(failures) - strings.Count(fmt.Sprint(failures), "502 Bad Gateway")
		isEqual := errorsNow-errorsBefore == len(failures)-cut && 0 <= missing && missing <= cut
		return fmt.Sprint(requestsNow-requestsBefore, errorsNow-errorsBefore, requests, len(failures)), isEqual
	})
	table := s.Ctl("routes")
	s.Log(table)
	if !regexp.MustCompile(`shop.example.org .* \d+ +\d+\(\d+%\) +<\w+ +<\w+`).MatchString(table) {
		s.Errorf("the table lacks the traffic:\n%s", table)
	}
}

func (s trafficSite) countsWithoutOneProxy() {
	signal := func(name string) { s.Must("m1", "systemctl", "kill", "--signal", name, "clusterd-ingress") }
	signal("STOP")
	began := time.Now()
	seen := s.Try("routes", "--fields", "name,requests,errors")
	took := time.Since(began)
	signal("CONT")
	isUnknown := regexp.MustCompile(`shop.example.org +unknown +unknown`).MatchString(seen.Stdout)
	isExplained := strings.Contains(seen.Stderr, "the traffic through m1 is not known")
	if !isUnknown || !isExplained || took > 5*time.Second {
		s.Errorf("after %v: %s", took, seen)
	}
}

func (s trafficSite) startsSlowly() {
	const text = "[Service]\nExecStart=/bin/sh -c 'until test -e /run/go; do sleep 1; done; exec /var/lib/site late 8081'\n" +
		"[X-Cluster]\nMachineID=m2\nRoute=tcp://:7000 port=8081\n"
	s.Ctl("start", "--no-block", s.File("late.service", text))
	s.Steadily("a site that starts is not down", 40*time.Second, func() {}, func() (string, bool) {
		status := s.Ctl("status")
		return status, !strings.Contains(status, "is down")
	})
	diagnosis.AdviceShows(s.Visitor.Cluster, "is starting: late.service on m2", "clusterctl status late", "late.service")
	caller, err := s.Dial(s.Context(), "tcp", "late:7000")
	if err != nil {
		s.Fatal(err)
	}
	defer caller.Close()
	s.statusSays("tcp://:7000 is down: every connection through m1 fails: no instance is ready (late", 30*time.Second)
	s.Must("m2", "touch", "/run/go")
	s.statusSays("cluster: all is well", cluster.Failover)
}
