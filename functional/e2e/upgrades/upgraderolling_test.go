package upgrades

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRollingUpgradeAndDowngrade changes the packages of a [guestbook] on four machines, beside ufw,
// while visitors sign with confirmed writes. No request fails, no unit restarts, and the site keeps
// its certificate. The downgrade comes before the first new deployment.
//
//test:promise upgrade
func TestRollingUpgradeAndDowngrade(t *testing.T) {
	cluster.TakeTurn(t)
	g := guestbook{packaging.PackagedCluster(t, "rolling", 4)}
	g.deploy()
	g.With(packaging.LastRelease, "m1").Ctl("start",
		g.File("everywhere.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\n")))
	names := []string{"book-front.service", "book-store.service", "everywhere.service"}
	was := packaging.Runs(g.Cluster, names)
	certificate := website.Served(g.Cluster, website.IngressAddress, guestbookHost)
	stop := website.Visit(g.Cluster, website.IngressAddress, false).Load(confirmedURL+"?visitor", 5)
	defer stop()

	for _, file := range []string{packaging.NewPackage, packaging.OldPackage} {
		for _, machine := range g.Running() {
			packaging.InstallPackage(g.Cluster, machine, file)
			step := fmt.Sprintf("after %s has got %s", machine, file)
			g.Eventually(step+", the old clusterctl shows the same runs", cluster.Soon, func() (string, bool) {
				now := packaging.Runs(g.With(packaging.LastRelease, "m1"), names)
				return "before:\n" + was + "\nnow:\n" + now, now == was
			})
			g.serves("first")
			storage.InSync(g.Cluster, "book_data")
			t.Log(step)
		}
		g.hasSettings()
	}

	requests, failures := stop()
	if requests == 0 || len(failures) > 0 {
		t.Fatalf("%d of %d requests failed:\n%s", len(failures), requests, strings.Join(failures, "\n"))
	}
	g.hasGuests("after the downgrade", guestsBeforeUpgrade+strings.Repeat("visitor\n", requests))
	if certificate == nil || !certificate.Equal(website.Served(g.Cluster, website.IngressAddress, guestbookHost)) {
		t.Error("the site has not kept its certificate")
	}
	g.releases()
}

// TestUpgradedClusterUsesWhatItHad deploys, moves and restores a [guestbook] after its upgrade. At
// last, the cluster store is restored from the last release's backup.
func TestUpgradedClusterUsesWhatItHad(t *testing.T) {
	cluster.TakeTurn(t)
	g := guestbook{cluster.Boot(t, lab.Options{Name: "upgraded", Bin: packaging.BuiltRelease(t, packaging.LastRelease)})}
	g.deploy()
	for _, machine := range g.Running() {
		packaging.Upgrade(g.Cluster, machine)
	}
	for _, m := range g.Machines() {
		diagnosis.AwaitCopy(g.Cluster, m, "clusterd.service", "MESSAGE")
	}
	g.releases()
	g.movesAndRestores(guestsBeforeUpgrade)
	trustNobody(g.Cluster, "localhost/since-the-backup")
	g.restoresRegistry()
	g.ComesToPrint("localhost/since-the-backup", "image", "trust") // once another machine is a control machine again
}
