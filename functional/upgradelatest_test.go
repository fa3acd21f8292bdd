package functional

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestUpgradeFromTheLatestReleases upgrades a [guestbook] from the third and the fourth release, and from
// later ones, which the Makefile builds under the names of their tags.
//
//test:promise upgrade
//test:needs tagged-release
func TestUpgradeFromTheLatestReleases(t *testing.T) {
	t.Parallel()
	tagged, err := filepath.Glob("../bin/released/v*")
	if err != nil {
		t.Fatal(err)
	}
	for i, release := range append(tagged, thirdRelease, fourthRelease) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			takeTurn(t)
			g := guestbook{ownCluster(t, lab.Options{Name: fmt.Sprint("latest", i), Bin: builtRelease(t, release)})}
			g.deploy()
			guests := guestsBeforeUpgrade + strings.Repeat("visitor\n", g.upgradeUnderLoad(release))
			g.hasGuests("after the upgrade", guests)
			g.hasSettings()
			g.releases()
			g.movesAndRestores(guests)
			g.trustNobody("localhost/since-the-backup")
			g.restoresRegistry()
			g.comesToPrint("localhost/since-the-backup", "image", "trust") // once another machine is a control machine again
		})
	}
}

// upgradeUnderLoad upgrades one machine after the other while visitors sign, and returns their
// number. No request fails, no unit restarts, and the site keeps its certificate.
func (g guestbook) upgradeUnderLoad(release string) (requests int) {
	g.Helper()
	names := []string{"book-front.service", "book-store.service"}
	g.becomeActive(names...)
	was, certificate := g.runs(names), g.served(ingressAddress, guestbookHost)
	visitors := g.visit(ingressAddress, false)
	if release == thirdRelease {
		// When its proxy hands over, it resets an idle connection even if a request has just arrived
		// there. The old process does that alone, so no later release can prevent it.
		visitors = visitors.withoutKeepAlive()
	}
	stop := visitors.load(guestbookURL+"?visitor", 10)
	defer stop()
	for _, machine := range g.running() {
		if release == thirdRelease && machine == "m3" { // the last one
			upgraded := g.with("", "m1")
			upgraded.protectionAvoidsOldMachine(release, machine, "patterns of signers", upgraded.trustIdentities)
		}
		g.upgrade(machine)
		g.eventually("after the upgrade of "+machine+" the old clusterctl shows the same runs", soon, func() (string, bool) {
			now := g.with(release, machine).runs(names)
			return "before:\n" + was + "\nnow:\n" + now, now == was
		})
		g.serves("first")
		g.inSync("book_data")
	}
	g.placesAUnit()
	for _, m := range g.machines() { // the first ones had only older machines to ask
		g.awaitCopy(m, "clusterd.service", "MESSAGE")
	}
	requests, failures := stop()
	if requests == 0 || len(failures) > 0 {
		g.Fatalf("%d of %d requests failed:\n%s", len(failures), requests, strings.Join(failures, "\n"))
	}
	if now := g.runs(names); now != was {
		g.Errorf("before the upgrade:\n%s\nnow:\n%s", was, now)
	}
	if certificate == nil || !certificate.Equal(g.served(ingressAddress, guestbookHost)) {
		g.Error("the site has not kept its certificate")
	}
	return requests
}
