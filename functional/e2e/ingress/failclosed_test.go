package ingress

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// backOffice is a public shop with guarded paths, on the control machine m1 and the machine m2.
type backOffice struct {
	*cluster.Cluster
	m1, m2 website.Visitor
}

// The shop's program answers these paths, too, if a request takes the shorter route.
const officeGuards = "Route=shop.example.org/admin password=admins\nRoute=shop.example.org/lan allow=192.0.2.0/24\nRoute=www.example.org redirect=shop.example.org\n"

func adminURL(user string) string { return "https://" + user + ":password@shop.example.org/admin" }

// TestGuardsFailClosed tries the guards at both proxies without a break, whatever happens to the cluster.
//
//test:promise guards
func TestGuardsFailClosed(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "closed", Machines: 2,
		Bin: packaging.BuiltRelease(t, packaging.LastRelease)}).With(cluster.Bin, "m1")
	c.Install("site")
	c.Ctl("ingress", "enable")
	o := backOffice{c, website.Visit(c, "10.77.0.11", true), website.Visit(c, "10.77.0.12", false)}
	o.SetSecret("admins", "ann"+website.OfficeHash)
	o.Ctl(o.apply("v1", "m1", "")...)
	o.m2.Gets(website.ShopURL+"admin", "v1")
	o.Must("m1", "sh", "-ec", "echo correct horse >/root/phrase; clusterctl backup --passphrase-file /root/phrase /root/saved")

	o.addsGuards()
	defer isKeptOut(o.m1, website.ShopURL+"admin", website.ShopURL+"lan/a")()
	defer isKeptOut(o.m2, website.ShopURL+"admin/a", website.ShopURL+"lan")()
	packaging.Upgrade(o.Cluster, "m1")
	o.guardsHold()
	o.downgrades()
	packaging.Upgrade(o.Cluster, "m2")
	o.guardsHold()
	o.updates()
	o.restores()
	o.failsOver()
}

// apply returns the command that applies a version of the shop.
func (o backOffice) apply(version, machine, lines string) []string {
	text := "[Service]\nExecStart=/var/lib/site " + version + "\n" + website.Routed("shop.example.org") +
		"Prefer=hostname=" + machine + "\n" + lines
	return []string{"apply", "--yes", "--set", "shop", o.File("shop.service", text)}
}

func (o backOffice) admits(user, version string) {
	o.Helper()
	o.m1.Gets(adminURL(user), version)
	o.m2.Gets(adminURL(user), version)
}

// reports waits until both routes and status say something.
func (o backOffice) reports(words string) {
	o.Helper()
	for _, command := range []string{"routes", "status"} {
		o.Eventually(command+" says: "+words, 2*cluster.Soon, func() (string, bool) {
			seen := o.Try(command).String()
			return seen, strings.Contains(seen, words)
		})
	}
}

func (o backOffice) addsGuards() {
	o.KeepsUnits("new guards", o.Active("shop.service"), func() { o.Ctl(o.apply("v1", "m1", officeGuards)...) })
	o.guardsHold()
}

func (o backOffice) guardsHold() {
	o.Helper()
	o.admits("ann", "v1")
	for _, v := range []website.Visitor{o.m1, o.m2} {
		v.MeetsStatus(website.ShopURL+"admin", http.StatusUnauthorized)
		v.MeetsStatus(website.ShopURL+"lan", http.StatusForbidden)
		v.MeetsStatus("https://www.example.org/", http.StatusPermanentRedirect)
		v.Gets(website.ShopURL, "v1")
	}
}

func (o backOffice) updates() {
	o.Refused(5, []string{"shop.service names it"}, "secret", "rm", "admins")
	o.SetSecret("admins", "bob"+website.OfficeHash)
	o.admits("bob", "v1")
	o.m2.LosesNoRequest(adminURL("bob"), func() { o.Agreeing(o.apply("v2", "m2", officeGuards)...) })
	o.admits("bob", "v2")

	// The program can't listen on this port, so the release that guards another path is rolled back.
	o.Refused(9, nil, o.apply("v3 99999", "m2", officeGuards+"Route=shop.example.org/new allow=none\n")...)
	o.admits("bob", "v2")
	o.m1.MeetsStatus(website.ShopURL+"new", http.StatusForbidden)
	diagnosis.AdviceEnds(o.Cluster, "keeps the access rules", "clusterctl ingress drop-guards shop.example.org/new")
	o.m2.Gets(website.ShopURL+"new", "v2")
}

// restores goes back to a backup without guards. Only the proxy of m2 remembers them.
func (o backOffice) restores() {
	o.Must("m1", "sh", "-ec", `systemctl stop clusterd; systemctl restart clusterd-ingress
		rm -r /var/lib/clusterd /var/lib/private/clusterd-ingress/table.json; systemctl restart clusterd-ingress
		clusterd restore --yes --passphrase-file /root/phrase /root/saved; systemctl start clusterd`)
	o.reports("it had password=admins before the restore")
	o.Eventually("the shop is public at the new proxy", 2*cluster.Soon, func() (string, bool) {
		body, err := o.m1.Request("GET", website.ShopURL)
		return fmt.Sprint(body, err), err == nil
	})
	o.m1.MeetsStatus(website.ShopURL+"admin", http.StatusServiceUnavailable)
	o.m2.MeetsStatus(website.ShopURL+"lan", http.StatusServiceUnavailable)
	o.AwaitAlive() // until m2 reports, the restored registry lists it with the last release
	o.Agreeing(o.apply("v4", "m2", officeGuards)...)
	o.reports("it had newer passwords")
	o.m1.MeetsStatus(adminURL("ann"), http.StatusServiceUnavailable)
	o.SetSecret("admins", "bob"+website.OfficeHash)
	o.admits("bob", "v4")
}

func (o backOffice) failsOver() {
	if o.MachineOf("shop")["shop.service"] != "m2" {
		o.Ctl("move", "shop", "m2")
	}
	o.CutPower("m2")
	o.reports("new access rules and passwords don't reach m2")
	o.m1.Gets(adminURL("bob"), "v4")
}

// downgrades puts the released programs on m1, one at a time, and then the present ones again.
func (o backOffice) downgrades() {
	swap := func(program string) {
		o.Must("m1", "sh", "-ec", `chmod +x /root/$0; mv /usr/bin/$0 /root/other; mv /root/$0 /usr/bin/; mv /root/other /root/$0; systemctl reset-failed $0; systemctl restart $0`, program)
	}
	for _, program := range []string{"clusterd", "clusterd-ingress"} {
		o.Bring("m1", program, filepath.Join(packaging.LastRelease, program))
	}
	for _, program := range []string{"clusterd-ingress", "clusterd-ingress", "clusterd", "clusterd"} {
		swap(program)
		o.guardsHold()
	}

	o.Must("m1", "systemctl", "stop", "clusterd") // each proxy has only the other one's file
	for range 2 {
		swap("clusterd-ingress")
		o.guardsHold()
	}
	o.Must("m1", "systemctl", "start", "clusterd")
	o.AwaitAlive()
}

// isKeptOut requests some URLs until stop is called, and fails if one request passes.
func isKeptOut(v website.Visitor, urls ...string) (stop func()) {
	ctx, cancel := context.WithCancel(v.Context())
	var callers sync.WaitGroup
	for _, url := range urls {
		callers.Go(func() {
			seen := map[int]int{}
			for turn := time.Tick(40 * time.Millisecond); ctx.Err() == nil; <-turn {
				status := v.StatusOfGet(ctx, url)
				if status == http.StatusOK || status == http.StatusBadGateway {
					v.Errorf("%s: %s has passed the proxy at %s, with status %d", time.Now().Format(time.StampMilli), url, v.Address, status)
					return
				}
				seen[status]++
			}
			if delete(seen, 0); len(seen) == 0 {
				v.Errorf("%s at %s was never answered", url, v.Address)
			}
			v.Logf("%s at %s: %v", url, v.Address, seen)
		})
	}
	return func() {
		cancel()
		callers.Wait()
	}
}
