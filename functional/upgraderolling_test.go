package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// The names of the packages on the machines of a packagedCluster.
const (
	oldPackage = "old.deb"
	newPackage = "new.deb"
)

// packagedCluster is a cluster of servers that have the last release installed, and both packages
// in /root.
func packagedCluster(t *testing.T, name string, machines int) *cluster {
	released := pack(t, lastRelease, lastVersion)
	present := pack(t, bin, presentVersion)
	c := ownCluster(t, servers(lab.Options{Name: name, Machines: machines, Bare: true}))
	for _, m := range c.running() {
		c.clean(m)
		c.bring(m, oldPackage, released)
		c.bring(m, newPackage, present)
		c.must(m, "dpkg", "--install", oldPackage)
		enter := "clusterd init"
		if m != "m1" {
			enter = "clusterd join " + c.must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		}
		c.must(m, "sh", "-c", enter+" && systemctl enable --now clusterd")
	}
	c.awaitAlive()
	return c
}

// installPackage upgrades or downgrades a machine.
func (c *cluster) installPackage(machine, file string) {
	c.Helper()
	c.must(machine, "dpkg", "--install", file)
	c.awaitAlive()
	c.runsNewPrograms(machine)
}

// TestRollingUpgradeAndDowngrade changes the packages of a [guestbook] on four machines, beside ufw,
// while visitors sign with confirmed writes. No request fails, no unit restarts, and the site keeps
// its certificate. The downgrade comes before the first new deployment.
//
//test:promise upgrade
func TestRollingUpgradeAndDowngrade(t *testing.T) {
	takeTurn(t)
	g := guestbook{packagedCluster(t, "rolling", 4)}
	g.deploy()
	g.with(lastRelease, "m1").ctl("start", g.file("everywhere.service", sleeper("[X-Cluster]\nGlobal=yes\n")))
	names := []string{"book-front.service", "book-store.service", "everywhere.service"}
	was := g.runs(names)
	certificate := g.served(ingressAddress, guestbookHost)
	stop := g.visit(ingressAddress, false).load(confirmedURL+"?visitor", 5)
	defer stop()

	for _, file := range []string{newPackage, oldPackage} {
		for _, machine := range g.running() {
			g.installPackage(machine, file)
			step := fmt.Sprintf("after %s has got %s", machine, file)
			g.eventually(step+", the old clusterctl shows the same runs", soon, func() (string, bool) {
				now := g.with(lastRelease, "m1").runs(names)
				return "before:\n" + was + "\nnow:\n" + now, now == was
			})
			g.serves("first")
			g.inSync("book_data")
			t.Log(step)
		}
		g.hasSettings()
	}

	requests, failures := stop()
	if requests == 0 || len(failures) > 0 {
		t.Fatalf("%d of %d requests failed:\n%s", len(failures), requests, strings.Join(failures, "\n"))
	}
	g.hasGuests("after the downgrade", guestsBeforeUpgrade+strings.Repeat("visitor\n", requests))
	if certificate == nil || !certificate.Equal(g.served(ingressAddress, guestbookHost)) {
		t.Error("the site has not kept its certificate")
	}
	g.releases()
}

// TestUpgradedClusterUsesWhatItHad deploys, moves and restores a [guestbook] after its upgrade. At
// last, the cluster store is restored from the last release's backup.
func TestUpgradedClusterUsesWhatItHad(t *testing.T) {
	takeTurn(t)
	g := guestbook{ownCluster(t, lab.Options{Name: "upgraded", Bin: builtRelease(t, lastRelease)})}
	g.deploy()
	for _, machine := range g.running() {
		g.upgrade(machine)
	}
	for _, m := range g.machines() {
		g.awaitCopy(m, "clusterd.service", "MESSAGE")
	}
	g.releases()
	g.movesAndRestores(guestsBeforeUpgrade)
	g.trustNobody("localhost/since-the-backup")
	g.restoresRegistry()
	g.comesToPrint("localhost/since-the-backup", "image", "trust") // once another machine is a control machine again
}
