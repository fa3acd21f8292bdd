package workloads

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// OpenShop starts the demo's shop, with images for so many versions.
func OpenShop(c *cluster.Cluster, versions int) *demoshop.Shop { return OpenShopAt(c, "", versions) }

// OpenShopAt is OpenShop for customers who call one machine's address.
func OpenShopAt(c *cluster.Cluster, address string, versions int) *demoshop.Shop {
	needs.Program(c, "debootstrap", "debootstrap")
	shop, err := demoshop.Open(c.Context(), demoshop.Config{
		At: address, Lab: c.Lab, Clusterctl: filepath.Join(cluster.Bin, "clusterctl"),
		File: "functional/testdata/demoshop/compose.yaml", Versions: versions, Terminal: c.Output(),
	})
	if err != nil {
		c.Fatal(err)
	}
	return shop
}

// ShopLosesEachMachine puts the database on each machine in turn, releases a version, and cuts that
// machine's power. The first of them leads the cluster, and the second has the floating address.
func ShopLosesEachMachine(c *cluster.Cluster) map[string]demoshop.PowerCut {
	left := c.Running()
	shop := OpenShop(c, 1+len(left))
	cuts := map[string]demoshop.PowerCut{}
	for round := 0; len(left) > 0; round++ {
		// The machine that took the database over needs no move.
		machine, _ := storage.InSync(c, demoshop.Volume)
		if round == 0 {
			machine = controlplane.EngineLeader(c)
		}
		if !slices.Contains(left, machine) {
			machine = left[0]
		}
		left = slices.DeleteFunc(left, func(m string) bool { return m == machine })
		if round == 1 {
			c.Ctl("move", "ingress-address", machine)
		}
		cuts[machine] = shopLoses(c, shop, machine)
		if len(left) > 0 {
			storage.Ledger{Cluster: c}.Boot(machine)
		}
	}
	return cuts
}

func shopLoses(c *cluster.Cluster, shop *demoshop.Shop, machine string) demoshop.PowerCut {
	if primary, _ := storage.InSync(c, demoshop.Volume); primary != machine {
		c.Ctl("volume", "move", demoshop.Volume, machine)
	}
	c.BecomeActive("shop-db", "shop-web@*", "ingress-address")
	release, err := shop.Release(c.Context())
	if err != nil {
		c.Fatal(err)
	}
	if primary, err := shop.Database(c.Context()); err != nil || primary != machine {
		c.Fatalf("want the database on %s, got %q: %v", machine, primary, err)
	}
	before := fmt.Sprintf("%s leads\n%s", controlplane.EngineLeader(c), cluster.Summary(c.Units()))
	cut, err := shop.CutPower(c.Context(), machine)
	if err != nil {
		c.Fatalf("%v\nbefore it, %s\n%s", err, before, c.Try("events"))
	}
	c.Logf("the database was on %s, and %s\n%v\n%v", machine, before, release, cut)
	for _, err := range []error{release.Check(), cut.CheckLoss(), cut.CheckOutage()} {
		if err != nil {
			c.Errorf("%s: %v", machine, err)
		}
	}
	return cut
}
