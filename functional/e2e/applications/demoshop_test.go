package applications

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestDemoShop holds the demo's goals with the database on each machine.
func TestDemoShop(t *testing.T) {
	cluster.TakeTurn(t)
	workloads.ShopLosesEachMachine(cluster.Boot(t, cluster.Servers(lab.Options{Name: "demoshop"})))
}
