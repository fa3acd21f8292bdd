package upgrades

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestFailoverInAHalfUpgradedCluster passes a volume between an old and an upgraded machine while
// customers place confirmed orders: in each direction by a failover, and by a move. The customers
// call m1, which is the only other control machine, and has either release.
func TestFailoverInAHalfUpgradedCluster(t *testing.T) {
	t.Parallel()
	for name, upgradesThird := range map[string]bool{"one-new": false, "one-old": true} {
		t.Run(name, func(t *testing.T) {
			cluster.TakeTurn(t)
			options := lab.Options{Name: "half-" + name, Bin: packaging.BuiltRelease(t, packaging.LastRelease)}
			failsOverBetweenReleases(cluster.Boot(t, cluster.Servers(options)).With("", "m1"), upgradesThird)
		})
	}
}

func failsOverBetweenReleases(c *cluster.Cluster, upgradesThird bool) {
	released := c.With(packaging.LastRelease, "m1")
	workloads.PrepareStores(released)
	released.Ctl("machine", "cordon", "m1") // it must get no copy
	released.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": workloads.FilesProject("confirm=always")}))
	site := workloads.StoreAt(released, "files")
	old, upgraded := storage.InSync(c, site.Volume())
	packaging.Upgrade(c, upgraded)
	if upgradesThird {
		packaging.Upgrade(c, "m1")
	}
	site.Stored("m1", "")

	var orders []customers.Order
	passTo := func(to string, pass func(from string)) {
		from, standby := storage.InSync(c, site.Volume())
		if standby != to {
			c.Fatalf("the standby is %s, want %s", standby, to)
		}
		crowd := site.Admit("m1", workloads.FewCustomers)
		workloads.AwaitOrders(c, 3, crowd)
		pass(from)
		if primary, _ := storage.InSync(c, site.Volume()); primary != to {
			c.Fatalf("the primary is %s, want %s", primary, to)
		}
		workloads.AwaitOrders(c, 3, crowd)
		orders = append(orders, crowd.Stop()...)
		if lost := customers.Lost(orders, site.Stored("m1", "")); len(lost) > 0 {
			c.Fatalf("from %s to %s, %d confirmed orders are lost; the first: %v", from, to, len(lost), lost[0])
		}
	}
	for _, to := range []string{upgraded, old} {
		passTo(to, func(from string) {
			c.CutPower(from)
			c.Eventually(to+" takes over", cluster.CopyFailover, func() (string, bool) {
				return cluster.Summary(c.Units("files-*")), storage.PrimaryOf(c, site.Volume()) == to
			})
			c.PowerOn(from)
			c.AwaitRejoined()
		})
	}
	for _, to := range []string{upgraded, old} {
		passTo(to, func(string) { c.Ctl("volume", "move", site.Volume(), to) })
	}
	if version := c.Must(old, "clusterd", "version"); version == c.Must(upgraded, "clusterd", "version") {
		c.Errorf("after their boots, both machines have %s", version)
	}
}
