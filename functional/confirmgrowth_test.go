package functional

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/customers"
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

// TestRouteWaitsByDefault has a deployer grow a site without any option from one machine to two. The
// second machine then dies for good, and a third takes its place.
func TestRouteWaitsByDefault(t *testing.T) {
	takeTurn(t)
	options := servers(lab.Options{Name: "alone", Machines: 1})
	c := ownCluster(t, options).with("", "m1")
	c.prepareStores()
	c.ctl("grant", "--set", "files", "--copies", "2", "--host", "files.example.test")
	c.pipe("m1", []byte(filesProject("")), "mkdir /root/files && cat >/root/files/compose.yaml")
	c.must("m1", "sh", "-c", "cd /root && clusterd operator ci --role deployer --set files")
	const apply = `cd /root &&
		clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt apply --yes files 2>&1`
	if out, code := c.on("m1", "sh", "-c", apply); code != 2 || !strings.Contains(out, "would take no write") {
		t.Fatalf("on one machine, apply exits with %d:\n%s", code, out)
	}

	addMachine := func(name string) {
		_, err := c.lab.Add(t.Context(), options.Machine)
		c.check(err)
		c.eventually(name+" has joined", time.Minute, func() (string, bool) {
			out := c.try("list-machines", "--fields", "hostname,state").stdout
			return out, regexp.MustCompile(name + " +alive").MatchString(out)
		})
	}
	statusSays := func(text string) {
		t.Helper()
		c.eventually("status says "+text, time.Minute, func() (string, bool) {
			out := c.try("status").stdout
			return out, strings.Contains(out, text)
		})
	}
	addMachine("m2")
	if out := c.must("m1", "sh", "-c", apply); !strings.Contains(out, "and so does confirm=replicated") {
		t.Errorf("on two machines, the plan says:\n%s", out)
	}
	site := c.orderStore("files")
	if primary, _ := c.inSync(site.volume()); primary != "m1" {
		t.Fatalf("the primary is %s", primary)
	}
	site.stored("m1", "")
	takesOrders := func() {
		crowd := site.admit("m1", fewCustomers)
		c.awaitOrders(3, crowd)
		crowd.Stop()
	}
	takesOrders()

	c.cutPower("m2")
	crowd := site.admit("m1", fewCustomers)
	c.eventually("an order is refused", time.Minute, func() (string, bool) {
		err := crowd.Steady(1, time.Time{})
		return fmt.Sprint(err), errors.As(err, &customers.StatusError{})
	})
	for _, order := range crowd.Stop() {
		if order.Err == nil {
			t.Errorf("without a standby, %v is confirmed", order)
		}
	}
	statusSays("clusterctl machine confirm-dead m2")
	c.ctl("machine", "confirm-dead", "m2")
	statusSays("confirmed without a standby")
	takesOrders()

	addMachine("m3")
	c.eventually("answers wait for m3", copyFailover, func() (string, bool) {
		out := c.try("volume", "list", "--output", "json").stdout
		return out, regexp.MustCompile(`"confirmsAlways": *true`).MatchString(out)
	})
	takesOrders()
}
