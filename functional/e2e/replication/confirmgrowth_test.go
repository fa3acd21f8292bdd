package replication

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/customers"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestRouteWaitsByDefault has a deployer grow a site without any option from one machine to two. The
// second machine then dies for good, and a third takes its place.
func TestRouteWaitsByDefault(t *testing.T) {
	cluster.TakeTurn(t)
	options := cluster.Servers(lab.Options{Name: "alone", Machines: 1})
	c := cluster.Boot(t, options).With("", "m1")
	workloads.PrepareStores(c)
	c.Ctl("grant", "--set", "files", "--copies", "2", "--host", "files.example.test")
	c.Pipe("m1", []byte(workloads.FilesProject("")), "mkdir /root/files && cat >/root/files/compose.yaml")
	c.Must("m1", "sh", "-c", "cd /root && clusterd operator ci --role deployer --set files")
	const apply = `cd /root &&
		clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt apply --yes files 2>&1`
	if out, code := c.On("m1", "sh", "-c", apply); code != 2 || !strings.Contains(out, "would take no write") {
		t.Fatalf("on one machine, apply exits with %d:\n%s", code, out)
	}

	addMachine := func(name string) {
		_, err := c.Lab.Add(t.Context(), options.Machine)
		c.Check(err)
		c.Eventually(name+" has joined", time.Minute, func() (string, bool) {
			out := c.Try("list-machines", "--fields", "hostname,state").Stdout
			return out, regexp.MustCompile(name + " +alive").MatchString(out)
		})
	}
	statusSays := func(text string) {
		t.Helper()
		c.Eventually("status says "+text, time.Minute, func() (string, bool) {
			out := c.Try("status").Stdout
			return out, strings.Contains(out, text)
		})
	}
	addMachine("m2")
	if out := c.Must("m1", "sh", "-c", apply); !strings.Contains(out, "and so does confirm=replicated") {
		t.Errorf("on two machines, the plan says:\n%s", out)
	}
	site := workloads.StoreAt(c, "files")
	if primary, _ := storage.InSync(c, site.Volume()); primary != "m1" {
		t.Fatalf("the primary is %s", primary)
	}
	site.Stored("m1", "")
	takesOrders := func() {
		crowd := site.Admit("m1", workloads.FewCustomers)
		workloads.AwaitOrders(c, 3, crowd)
		crowd.Stop()
	}
	takesOrders()

	c.CutPower("m2")
	crowd := site.Admit("m1", workloads.FewCustomers)
	c.Eventually("an order is refused", time.Minute, func() (string, bool) {
		err := crowd.Steady(1, time.Time{})
		return fmt.Sprint(err), errors.As(err, &customers.StatusError{})
	})
	for _, order := range crowd.Stop() {
		if order.Err == nil {
			t.Errorf("without a standby, %v is confirmed", order)
		}
	}
	statusSays("clusterctl machine confirm-dead m2")
	c.Ctl("machine", "confirm-dead", "m2")
	statusSays("confirmed without a standby")
	takesOrders()

	addMachine("m3")
	c.Eventually("answers wait for m3", cluster.CopyFailover, func() (string, bool) {
		out := c.Try("volume", "list", "--output", "json").Stdout
		return out, regexp.MustCompile(`"confirmsAlways": *true`).MatchString(out)
	})
	takesOrders()
}
