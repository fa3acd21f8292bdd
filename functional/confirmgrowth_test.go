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

// filesProject is a store of files with two copies.
func filesProject(option string) string {
	return strings.NewReplacer("KIND", "files", "OPTION", option, "COPIES", "2").Replace(storeProject)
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
