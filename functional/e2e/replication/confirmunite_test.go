package replication

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// apartStore has two replicated volumes on two machines.
const apartStore = `name: site
services:
  web:
    image: store
    restart: always
    command: /store relay db
    depends_on: [db]
    volumes: ["keys:/data"]
    x-cluster: {Route: site.example.test confirm=replicated, RoutePort: 8080, Copies: 2, Prefer: hostname=m2}
  db:
    image: store
    restart: always
    command: /store files /data
    volumes: ["orders:/data"]
    x-cluster: {Copies: 2, Prefer: hostname=m3}
volumes: {keys: {}, orders: {}}
`

// TestAlwaysUnitesARunningApplication adds the option under load. The volumes must come together
// without an operator, and then fail over together.
func TestAlwaysUnitesARunningApplication(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "unite"}))
	c.At = "m1"
	workloads.PrepareStores(c)
	c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": apartStore}))
	primaries := func() (keys, orders string) {
		keys, _ = storage.InSync(c, "site_keys")
		orders, _ = storage.InSync(c, "site_orders")
		return keys, orders
	}
	if keys, orders := primaries(); keys == orders {
		t.Fatalf("both volumes begin on %s", keys)
	}
	site := workloads.StoreAt(c, "site")
	site.Stored("m1", "")
	crowd := site.Admit("m1", workloads.FewCustomers)
	workloads.AwaitOrders(c, 3, crowd)

	began := time.Now()
	strict := strings.Replace(apartStore, "confirm=replicated", "confirm=always", 1)
	t.Log(c.Ctl("apply", "--yes", c.DirWith(map[string]string{"compose.yaml": strict})))
	if routes := c.Try("routes"); strings.Contains(routes.String(), "takes no writes") {
		t.Errorf("apply has returned during the pause: %v", routes)
	}
	workloads.AwaitOrders(c, 3, crowd)
	t.Logf("orders are confirmed %v after the apply began\n%s", time.Since(began), c.Ctl("events"))
	keys, orders := primaries()
	if keys != orders {
		t.Fatalf("orders are confirmed with the volumes on %s and %s", keys, orders)
	}

	c.CutPower(orders)
	workloads.AwaitOrders(c, 3, crowd)
	if lost := customers.Lost(crowd.Stop(), site.Stored("m1", "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}
