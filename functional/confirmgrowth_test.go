package functional

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/customers"
	"github.com/clusterd/clusterd/functional/lab"
)

var fewCustomers = customers.Load{Customers: 2, Pause: 100 * time.Millisecond}

// prepareStores gives a cluster the stores' image and an ingress.
func (c *cluster) prepareStores() {
	c.Helper()
	busybox, err := lab.Busybox(c.Context())
	c.check(err)
	c.pushStore(busybox)
	c.ctl("ingress", "enable")
}

// filesProject has no exempt path, which the fourth release would refuse.
func filesProject(option string) string {
	project := strings.Replace(storeProject, ", KIND.example.test/unconfirmed confirm=no", "", 1)
	return strings.NewReplacer("KIND", "files", "OPTION", option, "COPIES", "2").Replace(project)
}

// TestAlwaysWaitsForASecondMachine has a deployer use the option on one machine.
func TestAlwaysWaitsForASecondMachine(t *testing.T) {
	takeTurn(t)
	options := servers(lab.Options{Name: "alone", Machines: 1})
	c := ownCluster(t, options).with("", "m1")
	c.prepareStores()
	c.ctl("grant", "--set", "files", "--copies", "2", "--host", "files.example.test")
	c.pipe("m1", []byte(filesProject("confirm=always")), "mkdir /root/files && cat >/root/files/compose.yaml")
	out := c.must("m1", "sh", "-c", `cd /root && clusterd operator ci --role deployer --set files &&
		clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt apply --yes files 2>&1`)
	if !strings.Contains(out, "no write is taken") {
		t.Errorf("the deployer is not warned:\n%s", out)
	}

	site := c.orderStore("files")
	site.stored("m1", "")
	crowd := site.admit("m1", fewCustomers)
	c.eventually("an order is refused", time.Minute, func() (string, bool) {
		err := crowd.Steady(1, time.Time{})
		return fmt.Sprint(err), errors.As(err, &customers.StatusError{})
	})
	for _, order := range crowd.Stop() {
		if order.Refusal().Status != http.StatusServiceUnavailable {
			t.Errorf("on one machine: %v; want 503", order)
		}
	}
	if stored := site.stored("m1", ""); len(stored) > 0 {
		t.Errorf("orders were forwarded: %v", stored)
	}

	_, err := c.lab.Add(t.Context(), options.Machine)
	c.check(err)
	c.awaitOrders(3, site.admit("m1", fewCustomers))
}

// TestAlwaysAfterAnUpgrade takes a store with confirm=replicated from the fourth release to the new value.
func TestAlwaysAfterAnUpgrade(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "mixedalways", Bin: builtRelease(t, fourthRelease)})).with("", "m1")
	old := c.with(fourthRelease, "m1")
	old.prepareStores()
	old.ctl("machine", "cordon", "m1") // the customers' machine must not become the holder
	old.ctl("apply", "--yes", c.dir(map[string]string{"compose.yaml": filesProject("confirm=replicated")}))
	site := old.orderStore("files")
	holder, standby := c.inSync(site.volume())
	old.ctl("machine", "uncordon", "m1")
	site.stored("m1", "")
	crowd := site.admit("m1", fewCustomers)

	for _, machine := range []string{holder, "m1"} {
		c.upgrade(machine)
		c.awaitOrders(3, crowd)
	}
	strict := c.dir(map[string]string{"compose.yaml": filesProject("confirm=always")})
	early := c.try("apply", "--yes", strict)
	if early.code == 0 || !strings.Contains(early.stderr, standby) {
		t.Errorf("confirm=always is not refused for the sake of %s: %v", standby, early)
	}
	c.upgrade(standby)
	c.ctl("apply", "--yes", strict)
	c.awaitOrders(3, crowd)
	orders := c.allConfirmed("in the upgrade", crowd)

	crowd = site.admit("m1", fewCustomers)
	c.awaitOrders(3, crowd)
	c.cutPower(holder)
	c.awaitOrders(3, crowd)
	if lost := customers.Lost(append(orders, crowd.Stop()...), site.stored("m1", "")); len(lost) > 0 {
		t.Errorf("%d confirmed orders are lost; the first: %v", len(lost), lost[0])
	}
}
