package functional

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "unite"}))
	c.at = "m1"
	c.prepareStores()
	c.ctl("apply", "--yes", c.dir(map[string]string{"compose.yaml": apartStore}))
	primaries := func() (keys, orders string) {
		keys, _ = c.inSync("site_keys")
		orders, _ = c.inSync("site_orders")
		return keys, orders
	}
	if keys, orders := primaries(); keys == orders {
		t.Fatalf("both volumes begin on %s", keys)
	}
	site := c.orderStore("site")
	site.stored("m1", "")
	crowd := site.admit("m1", fewCustomers)
	c.awaitOrders(3, crowd)

	began := time.Now()
	strict := strings.Replace(apartStore, "confirm=replicated", "confirm=always", 1)
	t.Log(c.ctl("apply", "--yes", c.dir(map[string]string{"compose.yaml": strict})))
	if routes := c.try("routes"); strings.Contains(routes.String(), "takes no writes") {
		t.Errorf("apply has returned during the pause: %v", routes)
	}
	c.awaitOrders(3, crowd)
	t.Logf("orders are confirmed %v after the apply began\n%s", time.Since(began), c.ctl("events"))
	keys, orders := primaries()
	if keys != orders {
		t.Fatalf("orders are confirmed with the volumes on %s and %s", keys, orders)
	}

	c.cutPower(orders)
	c.awaitOrders(3, crowd)
	if lost := customers.Lost(crowd.Stop(), site.stored("m1", "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}
