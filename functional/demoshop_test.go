package functional

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestDemoShop holds the demo's goals with the database on each machine.
func TestDemoShop(t *testing.T) {
	takeTurn(t)
	ownCluster(t, servers(lab.Options{Name: "demoshop"})).shopLosesEachMachine()
}

// BenchmarkDemoShop reports the figures of TestDemoShop.
func BenchmarkDemoShop(b *testing.B) {
	for machine, cut := range ownCluster(b, servers(lab.Options{Name: "demoshop"})).shopLosesEachMachine() {
		b.ReportMetric(cut.Outage.Seconds(), machine+"-away-s")
		b.ReportMetric(float64(cut.Lost), machine+"-lost")
	}
}

// openShop starts the demo's shop, with images for so many versions.
func (c *cluster) openShop(versions int) *demoshop.Shop { return c.openShopAt("", versions) }

// openShopAt is openShop for customers who call one machine's address.
func (c *cluster) openShopAt(address string, versions int) *demoshop.Shop {
	needs.Program(c, "debootstrap", "debootstrap")
	shop, err := demoshop.Open(c.Context(), demoshop.Config{
		At: address, Lab: c.lab, Clusterctl: filepath.Join(bin, "clusterctl"), File: "testdata/demoshop/compose.yaml", Versions: versions, Terminal: c.Output(),
	})
	if err != nil {
		c.Fatal(err)
	}
	return shop
}

// shopLosesEachMachine puts the database on each machine in turn, releases a version, and cuts that
// machine's power. The first of them leads the cluster, and the second has the floating address.
func (c *cluster) shopLosesEachMachine() map[string]demoshop.PowerCut {
	left := c.running()
	shop := c.openShop(1 + len(left))
	cuts := map[string]demoshop.PowerCut{}
	for round := 0; len(left) > 0; round++ {
		// The machine that took the database over needs no move.
		machine, _ := c.inSync(demoshop.Volume)
		if round == 0 {
			machine = c.engineLeader()
		}
		if !slices.Contains(left, machine) {
			machine = left[0]
		}
		left = slices.DeleteFunc(left, func(m string) bool { return m == machine })
		if round == 1 {
			c.ctl("move", "ingress-address", machine)
		}
		cuts[machine] = c.shopLoses(shop, machine)
		if len(left) > 0 {
			ledger{c}.boot(machine)
		}
	}
	return cuts
}

func (c *cluster) shopLoses(shop *demoshop.Shop, machine string) demoshop.PowerCut {
	if primary, _ := c.inSync(demoshop.Volume); primary != machine {
		c.ctl("volume", "move", demoshop.Volume, machine)
	}
	c.becomeActive("shop-db", "shop-web@*", "ingress-address")
	release, err := shop.Release(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	if primary, err := shop.Database(c.Context()); err != nil || primary != machine {
		c.Fatalf("want the database on %s, got %q: %v", machine, primary, err)
	}
	before := fmt.Sprintf("%s leads\n%s", c.engineLeader(), summary(c.units()))
	cut, err := shop.CutPower(c.Context(), machine)
	if err != nil {
		c.Fatalf("%v\nbefore it, %s\n%s", err, before, c.try("events"))
	}
	c.Logf("the database was on %s, and %s\n%v\n%v", machine, before, release, cut)
	for _, err := range []error{release.Check(), cut.CheckLoss(), cut.CheckOutage()} {
		if err != nil {
			c.Errorf("%s: %v", machine, err)
		}
	}
	return cut
}
