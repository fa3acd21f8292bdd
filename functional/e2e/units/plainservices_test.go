package units

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPlainServices has its only ingress machine on m1. The firewalls admit the cluster's ports only.
func TestPlainServices(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "plain", Machines: 3}))
	c.Install("site")
	c.Ctl("ingress", "enable", "--machines", "m1")
	for _, step := range []struct {
		name string
		do   func(website.Visitor)
	}{
		{"a unit goes to its program", findsProgram},
		{"requests are encrypted", isEncrypted},
		{"a request wakes a service", wakesService},
	} {
		t.Run(step.name, func(t *testing.T) { step.do(website.Visit(cluster.New(t, c.Lab), "10.77.0.11", false)) })
	}
}

// prints waits until a command prints some words, however its lines are wrapped.
func prints(v website.Visitor, words string, args ...string) {
	v.Helper()
	v.Eventually(strings.Join(args, " ")+" says "+words, cluster.Failover, func() (string, bool) {
		r := v.Try(args...)
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.Stdout+r.Stderr), " "), words)
	})
}

func findsProgram(v website.Visitor) {
	const install = "install -D /var/lib/site /var/lib/myapp/run; ln -s /var/lib/site /usr/local/bin/myapp"
	runsOn := func(machine, unit string) {
		v.Helper()
		v.Eventually(unit+" runs on "+machine, cluster.Failover, func() (string, bool) {
			now := v.BecomeActive(unit)[unit].Hostname
			return now, now == machine
		})
	}
	v.Script("m3", install)
	v.Ctl("start", v.File("myapp.service", "[Service]\nExecStart=/var/lib/myapp/run myapp 9001\n"))
	v.Ctl("start", v.File("named.service", "[Service]\nExecStart=myapp named 9002\n"))
	v.Ctl("start", v.File("made.service",
		"[Service]\nExecStartPre=/usr/bin/install /var/lib/site /var/lib/made\nExecStart=/var/lib/made made 9003\n"))
	runsOn("m3", "myapp.service")
	runsOn("m3", "named.service")
	prints(v, "no other machine has the program of myapp", "status")
	prints(v, "lacks the program /var/lib/myapp/run, which is on m3", "machine", "drain", "--dry-run", "m3")

	v.Script("m2", install)
	prints(v, "the loss of any one machine", "status")
	v.Ctl("machine", "drain", "m3")
	runsOn("m2", "myapp.service")
	runsOn("m2", "named.service")
	v.BecomeActive("made.service")
	v.Ctl("machine", "restore", "m3")
	v.Ctl("destroy", "myapp", "named", "made")
}

// onTheLink counts the lab's packets during a function that have a text in them, and those of the
// port for encrypted calls.
func onTheLink(v website.Visitor, text string, during func()) (clear, encrypted int) {
	v.Helper()
	ctx, stop := context.WithCancel(v.Context())
	defer stop()
	wait, err := v.Lab.Capture(ctx, func(p []byte) {
		if len(p) > 24 && p[9] == syscall.IPPROTO_TCP && binary.BigEndian.Uint16(p[22:]) == 7428 {
			encrypted++
		}
		if bytes.Contains(p, []byte(text)) {
			clear++
		}
	})
	v.Check(err)
	during()
	stop()
	missed, err := wait()
	if err != nil || missed > 0 {
		v.Fatalf("the capture has missed %d packets: %v", missed, err)
	}
	return clear, encrypted
}

// sendsSecret has it in requests to some sites, and in their answers.
func sendsSecret(v website.Visitor, hosts ...string) {
	v.Helper()
	const secret = "card-number-4711"
	clear, encrypted := onTheLink(v, secret, func() {
		for range 20 {
			for _, host := range hosts {
				body, err := v.Request("POST", "https://"+host+"/echo?"+secret)
				if err != nil || body != secret {
					v.Fatalf("%s answers %q, %v", host, body, err)
				}
			}
		}
	})
	if clear > 0 || encrypted == 0 {
		v.Errorf("%v: %d packets have the secret, and %d are for port 7428", hosts, clear, encrypted)
	}
}

func plainSite(name string, port int, machine string) string {
	return fmt.Sprintf("[Service]\nExecStart=/var/lib/site %s %d\n[X-Cluster]\nRoute=%[1]s.example.org\nRoutePort=%[2]d\n"+
		"UpdateSettle=1\nMachineID=%s\n", name, port, machine)
}

func isEncrypted(v website.Visitor) {
	v.Ctl("start", v.File("wiki.service", plainSite("wiki", 8080, "m2")))
	published := website.Site("web", "PublishPort=8081:8080\n"+website.Routed("web.example.org")+"MachineID=m2\n")
	v.Ctl("start", v.File("web.container", published))
	v.Gets(website.WikiURL, "wiki")
	v.Gets(website.WebURL, "web")
	sendsSecret(v, "wiki.example.org", "web.example.org")
	prints(v, "ll is well", "status")

	echo := v.WebSocket("wiki.example.org")
	v.LosesNoRequest(website.WikiURL, func() {
		for machine, service := range map[string]string{"m1": "clusterd-to-backends", "m2": "clusterd-backends"} {
			before := v.Show(machine, service, "MainPID")["MainPID"]
			v.Must(machine, "systemctl", "reload", service) // as an upgrade does
			v.Eventually(service+" has a new process", cluster.Soon, func() (string, bool) {
				now := v.Show(machine, service, "MainPID")["MainPID"]
				return now, now != before && now != "0"
			})
		}
		v.Must("m2", "systemctl", "restart", "clusterd")
		v.Ctl("restart", "web")
	})
	echo("after the reloads")
	v.Must("m2", "systemctl", "stop", "clusterd")
	v.Must("m1", "systemctl", "restart", "clusterd-ingress.service") // it has no connection left
	sendsSecret(v, "wiki.example.org")
	v.Must("m2", "systemctl", "start", "clusterd")

	// The firewall of m3 admits the service's port, but not that for encrypted requests.
	v.Script("m3", "ufw allow 8080/tcp; ufw insert 1 deny 7428/tcp")
	prints(v, "7428/tcp", "status")
	old := v.File("old.service", plainSite("old", 8080, "m3"))
	const secret = "card-number-4711"
	clear, _ := onTheLink(v, secret, func() {
		v.Refused(1, []string{"7428"}, "apply", "--yes", "--set", "old", old)
		if v.StatusOfGet(v.Context(), "https://old.example.org/echo?"+secret) == http.StatusOK {
			v.Error("the site is served")
		}
	})
	if clear > 0 {
		v.Errorf("%d packets have the secret", clear)
	}
	prints(v, "7428/tcp", "doctor")
	v.Script("m3", "ufw delete deny 7428/tcp")
	prints(v, "ll is well", "status")
	v.Gets("https://old.example.org/", "old")
	sendsSecret(v, "old.example.org")
}

func wakesService(v website.Visitor) {
	const url = "https://lazy.example.org/"
	version := func(name string) string {
		return "[Unit]\nRequires=lazy.socket\n[Service]\nExecStart=/var/lib/site " + name + "\n" +
			"[X-Cluster]\nRoute=lazy.example.org\n"
	}
	sleeps := func(machine string) {
		v.Helper()
		v.Must(machine, "systemctl", "stop", "lazy.service") // as if it had exited for lack of requests
		prints(v, "inactive", "list-units", "lazy.service")
	}
	wakes := func(name string) {
		v.Helper()
		if body, err := v.Request("POST", url); err != nil || !strings.HasPrefix(body, name+" ") {
			v.Fatalf("the first request got %q, %v\n%s", body, err, v.Try("routes"))
		}
	}
	v.Ctl("load", v.File("lazy.service", version("one")), v.File("lazy.socket", "[Socket]\nListenStream=8090\n"))
	v.Ctl("start", "lazy.socket")
	first := v.BecomeActive("lazy.socket")["lazy.socket"].Hostname
	v.Eventually("the route is ready", cluster.Soon, func() (string, bool) {
		list := v.Ctl("routes")
		return list, regexp.MustCompile(`lazy.example.org.*1/1`).MatchString(list)
	})
	if state := v.Show(first, "lazy.service", "ActiveState")["ActiveState"]; state != "inactive" {
		v.Errorf("before any request, the service is %s", state)
	}
	v.Gets(url, "one")
	sleeps(first)
	wakes("one")

	sleeps(first)
	v.Ctl("submit", "--replace", v.File("lazy.service", version("two")))
	v.Gets(url, "two")
	sleeps(first)
	second := map[bool]string{true: "m2", false: "m3"}[first == "m3"]
	v.LosesNoRequest(url, func() { v.Ctl("move", "lazy.socket", second) })
	sleeps(second)
	wakes("two")

	v.Ctl("stop", "lazy.socket")
	v.MeetsStatus(url, 503)
}

// TestPlainServicesThroughAnUpgrade keeps a route working and encrypted from the last release on.
func TestPlainServicesThroughAnUpgrade(t *testing.T) {
	cluster.TakeTurn(t)
	packaging.BuiltRelease(t, packaging.LastRelease)
	c := cluster.Boot(t, lab.Options{Name: "plainup", Machines: 2, Bin: packaging.LastRelease})
	c.Install("site")
	old := c.With(packaging.LastRelease, "m1")
	old.Ctl("ingress", "enable", "--machines", "m1")
	old.Ctl("start", c.File("wiki.service", plainSite("wiki", 8080, "m2")))
	v := website.Visit(c.With("", "m1"), "10.77.0.11", false)
	v.Gets(website.WikiURL, "wiki")
	for _, machine := range c.Running() {
		v.LosesNoRequest(website.WikiURL, func() { packaging.Upgrade(c, machine) })
		sendsSecret(v, "wiki.example.org")
	}
	prints(v, "ll is well", "status")
}
