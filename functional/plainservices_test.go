package functional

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

	"github.com/clusterd/clusterd/functional/lab"
)

// TestPlainServices has its only ingress machine on m1. The firewalls admit the cluster's ports only.
func TestPlainServices(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "plain", Machines: 3}))
	c.install("site")
	c.ctl("ingress", "enable", "--machines", "m1")
	for _, step := range []struct {
		name string
		do   func(visitor)
	}{
		{"a unit goes to its program", visitor.findsProgram},
		{"requests are encrypted", visitor.isEncrypted},
		{"a request wakes a service", visitor.wakesService},
	} {
		t.Run(step.name, func(t *testing.T) { step.do(newCluster(t, c.lab).visit("10.77.0.11", false)) })
	}
}

// prints waits until a command prints some words, however its lines are wrapped.
func (v visitor) prints(words string, args ...string) {
	v.Helper()
	v.eventually(strings.Join(args, " ")+" says "+words, failover, func() (string, bool) {
		r := v.try(args...)
		return r.String(), strings.Contains(strings.Join(strings.Fields(r.stdout+r.stderr), " "), words)
	})
}

func (v visitor) findsProgram() {
	const install = "install -D /var/lib/site /var/lib/myapp/run; ln -s /var/lib/site /usr/local/bin/myapp"
	runsOn := func(machine, unit string) {
		v.Helper()
		v.eventually(unit+" runs on "+machine, failover, func() (string, bool) {
			now := v.becomeActive(unit)[unit].Hostname
			return now, now == machine
		})
	}
	v.script("m3", install)
	v.ctl("start", v.file("myapp.service", "[Service]\nExecStart=/var/lib/myapp/run myapp 9001\n"))
	v.ctl("start", v.file("named.service", "[Service]\nExecStart=myapp named 9002\n"))
	v.ctl("start", v.file("made.service",
		"[Service]\nExecStartPre=/usr/bin/install /var/lib/site /var/lib/made\nExecStart=/var/lib/made made 9003\n"))
	runsOn("m3", "myapp.service")
	runsOn("m3", "named.service")
	v.prints("no other machine has the program of myapp", "status")
	v.prints("lacks the program /var/lib/myapp/run, which is on m3", "machine", "drain", "--dry-run", "m3")

	v.script("m2", install)
	v.prints("the loss of any one machine", "status")
	v.ctl("machine", "drain", "m3")
	runsOn("m2", "myapp.service")
	runsOn("m2", "named.service")
	v.becomeActive("made.service")
	v.ctl("machine", "restore", "m3")
	v.ctl("destroy", "myapp", "named", "made")
}

// onTheLink counts the lab's packets during a function that have a text in them, and those of the
// port for encrypted calls.
func (v visitor) onTheLink(text string, during func()) (clear, encrypted int) {
	v.Helper()
	ctx, stop := context.WithCancel(v.Context())
	defer stop()
	wait, err := v.lab.Capture(ctx, func(p []byte) {
		if len(p) > 24 && p[9] == syscall.IPPROTO_TCP && binary.BigEndian.Uint16(p[22:]) == 7428 {
			encrypted++
		}
		if bytes.Contains(p, []byte(text)) {
			clear++
		}
	})
	v.check(err)
	during()
	stop()
	missed, err := wait()
	if err != nil || missed > 0 {
		v.Fatalf("the capture has missed %d packets: %v", missed, err)
	}
	return clear, encrypted
}

// sendsSecret has it in requests to some sites, and in their answers.
func (v visitor) sendsSecret(hosts ...string) {
	v.Helper()
	const secret = "card-number-4711"
	clear, encrypted := v.onTheLink(secret, func() {
		for range 20 {
			for _, host := range hosts {
				body, err := v.request("POST", "https://"+host+"/echo?"+secret)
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

func (v visitor) isEncrypted() {
	v.ctl("start", v.file("wiki.service", plainSite("wiki", 8080, "m2")))
	published := site("web", "PublishPort=8081:8080\n"+routed("web.example.org")+"MachineID=m2\n")
	v.ctl("start", v.file("web.container", published))
	v.gets(wikiURL, "wiki")
	v.gets(webURL, "web")
	v.sendsSecret("wiki.example.org", "web.example.org")
	v.prints("ll is well", "status")

	echo := v.webSocket("wiki.example.org")
	v.losesNoRequest(wikiURL, func() {
		for machine, service := range map[string]string{"m1": "clusterd-to-backends", "m2": "clusterd-backends"} {
			before := v.show(machine, service, "MainPID")["MainPID"]
			v.must(machine, "systemctl", "reload", service) // as an upgrade does
			v.eventually(service+" has a new process", soon, func() (string, bool) {
				now := v.show(machine, service, "MainPID")["MainPID"]
				return now, now != before && now != "0"
			})
		}
		v.must("m2", "systemctl", "restart", "clusterd")
		v.ctl("restart", "web")
	})
	echo("after the reloads")
	v.must("m2", "systemctl", "stop", "clusterd")
	v.must("m1", "systemctl", "restart", "clusterd-ingress.service") // it has no connection left
	v.sendsSecret("wiki.example.org")
	v.must("m2", "systemctl", "start", "clusterd")

	// The firewall of m3 admits the service's port, but not that for encrypted requests.
	v.script("m3", "ufw allow 8080/tcp; ufw insert 1 deny 7428/tcp")
	v.prints("7428/tcp", "status")
	old := v.file("old.service", plainSite("old", 8080, "m3"))
	const secret = "card-number-4711"
	clear, _ := v.onTheLink(secret, func() {
		v.refused(1, []string{"7428"}, "apply", "--yes", "--set", "old", old)
		if v.statusOfGet(v.Context(), "https://old.example.org/echo?"+secret) == http.StatusOK {
			v.Error("the site is served")
		}
	})
	if clear > 0 {
		v.Errorf("%d packets have the secret", clear)
	}
	v.prints("7428/tcp", "doctor")
	v.script("m3", "ufw delete deny 7428/tcp")
	v.prints("ll is well", "status")
	v.gets("https://old.example.org/", "old")
	v.sendsSecret("old.example.org")
}

func (v visitor) wakesService() {
	const url = "https://lazy.example.org/"
	version := func(name string) string {
		return "[Unit]\nRequires=lazy.socket\n[Service]\nExecStart=/var/lib/site " + name + "\n" +
			"[X-Cluster]\nRoute=lazy.example.org\n"
	}
	sleeps := func(machine string) {
		v.Helper()
		v.must(machine, "systemctl", "stop", "lazy.service") // as if it had exited for lack of requests
		v.prints("inactive", "list-units", "lazy.service")
	}
	wakes := func(name string) {
		v.Helper()
		if body, err := v.request("POST", url); err != nil || !strings.HasPrefix(body, name+" ") {
			v.Fatalf("the first request got %q, %v\n%s", body, err, v.try("routes"))
		}
	}
	v.ctl("load", v.file("lazy.service", version("one")), v.file("lazy.socket", "[Socket]\nListenStream=8090\n"))
	v.ctl("start", "lazy.socket")
	first := v.becomeActive("lazy.socket")["lazy.socket"].Hostname
	v.eventually("the route is ready", soon, func() (string, bool) {
		list := v.ctl("routes")
		return list, regexp.MustCompile(`lazy.example.org.*1/1`).MatchString(list)
	})
	if state := v.show(first, "lazy.service", "ActiveState")["ActiveState"]; state != "inactive" {
		v.Errorf("before any request, the service is %s", state)
	}
	v.gets(url, "one")
	sleeps(first)
	wakes("one")

	sleeps(first)
	v.ctl("submit", "--replace", v.file("lazy.service", version("two")))
	v.gets(url, "two")
	sleeps(first)
	second := map[bool]string{true: "m2", false: "m3"}[first == "m3"]
	v.losesNoRequest(url, func() { v.ctl("move", "lazy.socket", second) })
	sleeps(second)
	wakes("two")

	v.ctl("stop", "lazy.socket")
	v.meetsStatus(url, 503)
}

// TestPlainServicesThroughAnUpgrade keeps a route working and encrypted from the last release on.
func TestPlainServicesThroughAnUpgrade(t *testing.T) {
	takeTurn(t)
	builtRelease(t, lastRelease)
	c := ownCluster(t, lab.Options{Name: "plainup", Machines: 2, Bin: lastRelease})
	c.install("site")
	old := c.with(lastRelease, "m1")
	old.ctl("ingress", "enable", "--machines", "m1")
	old.ctl("start", c.file("wiki.service", plainSite("wiki", 8080, "m2")))
	v := c.with("", "m1").visit("10.77.0.11", false)
	v.gets(wikiURL, "wiki")
	for _, machine := range c.running() {
		v.losesNoRequest(wikiURL, func() { c.upgrade(machine) })
		v.sendsSecret("wiki.example.org")
	}
	v.prints("ll is well", "status")
}
