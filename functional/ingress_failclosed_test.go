package functional

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// backOffice is a public shop with guarded paths, on the control machine m1 and the machine m2.
type backOffice struct {
	*cluster
	m1, m2 visitor
}

const (
	// The shop's program answers these paths, too, if a request takes the shorter route.
	officeGuards = "Route=shop.example.org/admin password=admins\nRoute=shop.example.org/lan allow=192.0.2.0/24\nRoute=www.example.org redirect=shop.example.org\n"
	officeHash   = ":{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n" // of "password"
)

func adminURL(user string) string { return "https://" + user + ":password@shop.example.org/admin" }

// TestGuardsFailClosed tries the guards at both proxies without a break, whatever happens to the cluster.
//
//test:promise guards
func TestGuardsFailClosed(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "closed", Machines: 2, Bin: builtRelease(t, lastRelease)}).with(bin, "m1")
	c.install("site")
	c.ctl("ingress", "enable")
	o := backOffice{c, c.visit("10.77.0.11", true), c.visit("10.77.0.12", false)}
	o.setSecret("admins", "ann"+officeHash)
	o.ctl(o.apply("v1", "m1", "")...)
	o.m2.gets(shopURL+"admin", "v1")
	o.must("m1", "sh", "-ec", "echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved")

	o.addsGuards()
	defer o.m1.isKeptOut(shopURL+"admin", shopURL+"lan/a")()
	defer o.m2.isKeptOut(shopURL+"admin/a", shopURL+"lan")()
	o.upgrade("m1")
	o.guardsHold()
	o.downgrades()
	o.upgrade("m2")
	o.guardsHold()
	o.updates()
	o.restores()
	o.failsOver()
}

// apply returns the command that applies a version of the shop.
func (o backOffice) apply(version, machine, lines string) []string {
	text := "[Service]\nExecStart=/var/lib/site " + version + "\n" + routed("shop.example.org") + "Prefer=hostname=" + machine + "\n" + lines
	return []string{"apply", "--yes", "--set", "shop", o.file("shop.service", text)}
}

func (o backOffice) admits(user, version string) {
	o.Helper()
	o.m1.gets(adminURL(user), version)
	o.m2.gets(adminURL(user), version)
}

// reports waits until both routes and status say something.
func (o backOffice) reports(words string) {
	o.Helper()
	for _, command := range []string{"routes", "status"} {
		o.eventually(command+" says: "+words, 2*soon, func() (string, bool) {
			seen := o.try(command).String()
			return seen, strings.Contains(seen, words)
		})
	}
}

func (o backOffice) addsGuards() {
	o.keepsUnits("new guards", o.active("shop.service"), func() { o.ctl(o.apply("v1", "m1", officeGuards)...) })
	o.guardsHold()
}

func (o backOffice) guardsHold() {
	o.Helper()
	o.admits("ann", "v1")
	for _, v := range []visitor{o.m1, o.m2} {
		v.meetsStatus(shopURL+"admin", http.StatusUnauthorized)
		v.meetsStatus(shopURL+"lan", http.StatusForbidden)
		v.meetsStatus("https://www.example.org/", http.StatusPermanentRedirect)
		v.gets(shopURL, "v1")
	}
}

func (o backOffice) updates() {
	o.refused(5, []string{"shop.service names it"}, "secret", "rm", "admins")
	o.setSecret("admins", "bob"+officeHash)
	o.admits("bob", "v1")
	o.m2.losesNoRequest(adminURL("bob"), func() { o.agreeing(o.apply("v2", "m2", officeGuards)...) })
	o.admits("bob", "v2")

	// The program can't listen on this port, so the release that guards another path is rolled back.
	o.refused(9, nil, o.apply("v3 99999", "m2", officeGuards+"Route=shop.example.org/new allow=none\n")...)
	o.admits("bob", "v2")
	o.m1.meetsStatus(shopURL+"new", http.StatusForbidden)
	o.adviceEnds("keeps the access rules", "clusterctl ingress drop-guards shop.example.org/new")
	o.m2.gets(shopURL+"new", "v2")
}

// restores goes back to a backup without guards. Only the proxy of m2 remembers them.
func (o backOffice) restores() {
	o.must("m1", "sh", "-ec", `systemctl stop clusterd; systemctl restart clusterd-ingress
		rm -r /var/lib/clusterd /var/lib/private/clusterd-ingress/table.json; systemctl restart clusterd-ingress
		clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
	o.reports("it had password=admins before the restore")
	o.eventually("the shop is public at the new proxy", 2*soon, func() (string, bool) {
		body, err := o.m1.request("GET", shopURL)
		return fmt.Sprint(body, err), err == nil
	})
	o.m1.meetsStatus(shopURL+"admin", http.StatusServiceUnavailable)
	o.m2.meetsStatus(shopURL+"lan", http.StatusServiceUnavailable)
	o.awaitAlive() // until m2 reports, the restored registry lists it with the last release
	o.agreeing(o.apply("v4", "m2", officeGuards)...)
	o.reports("it had newer passwords")
	o.m1.meetsStatus(adminURL("ann"), http.StatusServiceUnavailable)
	o.setSecret("admins", "bob"+officeHash)
	o.admits("bob", "v4")
}

func (o backOffice) failsOver() {
	if o.machineOf("shop")["shop.service"] != "m2" {
		o.ctl("move", "shop", "m2")
	}
	o.cutPower("m2")
	o.reports("new access rules and passwords don't reach m2")
	o.m1.gets(adminURL("bob"), "v4")
}

// downgrades puts the released programs on m1, one at a time, and then the present ones again.
func (o backOffice) downgrades() {
	swap := func(program string) {
		o.must("m1", "sh", "-ec", `chmod +x /root/$0; mv /usr/bin/$0 /root/other; mv /root/$0 /usr/bin/; mv /root/other /root/$0; systemctl reset-failed $0; systemctl restart $0`, program)
	}
	for _, program := range []string{"clusterd", "clusterd-ingress"} {
		o.bring("m1", program, filepath.Join(lastRelease, program))
	}
	for _, program := range []string{"clusterd-ingress", "clusterd-ingress", "clusterd", "clusterd"} {
		swap(program)
		o.guardsHold()
	}

	o.must("m1", "systemctl", "stop", "clusterd") // each proxy has only the other one's file
	for range 2 {
		swap("clusterd-ingress")
		o.guardsHold()
	}
	o.must("m1", "systemctl", "start", "clusterd")
	o.awaitAlive()
}

// statusOfGet is 0 if no answer comes in time.
func (v visitor) statusOfGet(ctx context.Context, url string) int {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	r, _ := http.NewRequestWithContext(ctx, "GET", url, nil) // the URLs are constants
	answer, err := v.client.Do(r)
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body) // so that the connection is used again
	return answer.StatusCode
}

func (v visitor) meetsStatus(url string, want int) {
	v.Helper()
	v.eventually(fmt.Sprint(url, " at ", v.address, " gets status ", want), 2*soon, func() (string, bool) {
		got := v.statusOfGet(v.Context(), url)
		return fmt.Sprint(got), got == want
	})
}

// isKeptOut requests some URLs until stop is called, and fails if one request passes.
func (v visitor) isKeptOut(urls ...string) (stop func()) {
	ctx, cancel := context.WithCancel(v.Context())
	var callers sync.WaitGroup
	for _, url := range urls {
		callers.Go(func() {
			seen := map[int]int{}
			for turn := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-turn {
				status := v.statusOfGet(ctx, url)
				if status == http.StatusOK || status == http.StatusBadGateway {
					v.Errorf("%s: %s has passed the proxy at %s, with status %d", time.Now().Format(time.StampMilli), url, v.address, status)
					return
				}
				seen[status]++
			}
			if delete(seen, 0); len(seen) == 0 {
				v.Errorf("%s at %s was never answered", url, v.address)
			}
			v.Logf("%s at %s: %v", url, v.address, seen)
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}
