package functional

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestFailoverInAHalfUpgradedCluster passes a volume between an old and an upgraded machine while
// customers place confirmed orders: in each direction by a failover, and by a move. The customers
// call m1, which is the only other control machine, and has either release.
func TestFailoverInAHalfUpgradedCluster(t *testing.T) {
	t.Parallel()
	for name, upgradesThird := range map[string]bool{"one-new": false, "one-old": true} {
		t.Run(name, func(t *testing.T) {
			takeTurn(t)
			options := lab.Options{Name: "half-" + name, Bin: builtRelease(t, lastRelease)}
			failsOverBetweenReleases(ownCluster(t, servers(options)).with("", "m1"), upgradesThird)
		})
	}
}

func failsOverBetweenReleases(c *cluster, upgradesThird bool) {
	released := c.with(lastRelease, "m1")
	released.prepareStores()
	released.ctl("machine", "cordon", "m1") // it must get no copy
	released.ctl("apply", "--yes", c.dir(map[string]string{"compose.yaml": filesProject("confirm=always")}))
	site := released.orderStore("files")
	old, upgraded := c.inSync(site.volume())
	c.upgrade(upgraded)
	if upgradesThird {
		c.upgrade("m1")
	}
	site.stored("m1", "")

	var orders []customers.Order
	passTo := func(to string, pass func(from string)) {
		from, standby := c.inSync(site.volume())
		if standby != to {
			c.Fatalf("the standby is %s, want %s", standby, to)
		}
		crowd := site.admit("m1", fewCustomers)
		c.awaitOrders(3, crowd)
		pass(from)
		if primary, _ := c.inSync(site.volume()); primary != to {
			c.Fatalf("the primary is %s, want %s", primary, to)
		}
		c.awaitOrders(3, crowd)
		orders = append(orders, crowd.Stop()...)
		if lost := customers.Lost(orders, site.stored("m1", "")); len(lost) > 0 {
			c.Fatalf("from %s to %s, %d confirmed orders are lost; the first: %v", from, to, len(lost), lost[0])
		}
	}
	for _, to := range []string{upgraded, old} {
		passTo(to, func(from string) {
			c.cutPower(from)
			c.eventually(to+" takes over", copyFailover, func() (string, bool) {
				return summary(c.units("files-*")), c.primaryOf(site.volume()) == to
			})
			c.powerOn(from)
			c.awaitRejoined()
		})
	}
	for _, to := range []string{upgraded, old} {
		passTo(to, func(string) { c.ctl("volume", "move", site.volume(), to) })
	}
	if version := c.must(old, "clusterd", "version"); version == c.must(upgraded, "clusterd", "version") {
		c.Errorf("after their boots, both machines have %s", version)
	}
}
