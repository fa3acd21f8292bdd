package machines

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/workloads"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestShopOnEveryProfile reboots four different servers, and then gives each in turn the shop's
// database, its address and a web server, and cuts its power.
func TestShopOnEveryProfile(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "profiles", Machines: len(cluster.AllProfiles),
		Profiles: cluster.AllProfiles}))
	machines := c.Running()
	text, err := os.ReadFile("functional/testdata/busybox.service")
	if err != nil {
		t.Fatal(err)
	}
	c.Ctl("start", c.File("busybox.service", string(text)+"[X-Cluster]\nGlobal=yes\n"))
	shop := workloads.OpenShop(c, 1)
	for _, m := range machines {
		greets(c, m)
		storage.InSync(c, demoshop.Volume)
		c.RebootAndWait(m)
		greets(c, m)
	}
	for _, m := range machines {
		if primary, _ := storage.InSync(c, demoshop.Volume); primary != m {
			c.Ctl("volume", "move", demoshop.Volume, m)
		}
		for _, name := range []string{"ingress-address.service", "shop-web@1.service"} {
			if c.BecomeActive(name)[name].Hostname != m {
				c.Ctl("move", name, m)
			}
		}
		storage.InSync(c, demoshop.Volume)
		cut, err := shop.CutPower(t.Context(), m)
		if err == nil {
			err = cut.CheckLoss()
		}
		if err != nil {
			t.Fatalf("%s: %v\n%s\n%s", m, err, c.Try("status"), c.Try("events"))
		}
		t.Logf("%s: %v", m, cut)
		storage.Ledger{Cluster: c}.Boot(m)
		greets(c, m)
	}
	storage.InSync(c, demoshop.Volume)
	c.BecomeActive("shop-db", "shop-web@*", "ingress-address")
	c.Ctl("doctor")
	c.Must("m1", "curl", "-sSf", "-m", "20", "http://m4:"+lab.DockerPort)
}

// greets waits until the busybox unit has spoken in the run that it is in now.
func greets(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Eventually("busybox runs on "+machine, time.Minute, func() (string, bool) {
		seen, _ := c.On(machine, "sh", "-c", `systemctl is-active busybox && journalctl -o cat -u busybox --since "$(systemctl show --value -p ActiveEnterTimestamp busybox)"`)
		return seen, strings.Contains(seen, "Hello World")
	})
}
