package functional

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/goal"
)

var allProfiles = []lab.Profile{lab.UFW, lab.Nftables, lab.Firewalld, lab.Docker}

// TestShopOnEveryProfile reboots four different servers, and then gives each in turn the shop's
// database, its address and a web server, and cuts its power.
func TestShopOnEveryProfile(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "profiles", Machines: len(allProfiles), Profiles: allProfiles}))
	machines := c.running()
	text, err := os.ReadFile("testdata/busybox.service")
	if err != nil {
		t.Fatal(err)
	}
	c.ctl("start", c.file("busybox.service", string(text)+"[X-Cluster]\nGlobal=yes\n"))
	shop := c.openShop(1)
	for _, m := range machines {
		c.greets(m)
		c.inSync(demoshop.Volume)
		c.rebootAndWait(m)
		c.greets(m)
	}
	for _, m := range machines {
		if primary, _ := c.inSync(demoshop.Volume); primary != m {
			c.ctl("volume", "move", demoshop.Volume, m)
		}
		for _, name := range []string{"ingress-address.service", "shop-web@1.service"} {
			if c.becomeActive(name)[name].Hostname != m {
				c.ctl("move", name, m)
			}
		}
		c.inSync(demoshop.Volume)
		cut, err := shop.CutPower(t.Context(), m)
		if err == nil {
			err = cut.CheckLoss()
		}
		if err != nil {
			t.Fatalf("%s: %v\n%s\n%s", m, err, c.try("status"), c.try("events"))
		}
		t.Logf("%s: %v", m, cut)
		ledger{c}.boot(m)
		c.greets(m)
	}
	c.inSync(demoshop.Volume)
	c.becomeActive("shop-db", "shop-web@*", "ingress-address")
	c.ctl("doctor")
	c.must("m1", "curl", "-sSf", "-m", "20", "http://m4:"+lab.DockerPort)
}

// greets waits until the busybox unit has spoken in the run that it is in now.
func (c *cluster) greets(machine string) {
	c.Helper()
	c.eventually("busybox runs on "+machine, time.Minute, func() (string, bool) {
		seen, _ := c.on(machine, "sh", "-c", `systemctl is-active busybox && journalctl -o cat -u busybox --since "$(systemctl show --value -p ActiveEnterTimestamp busybox)"`)
		return seen, strings.Contains(seen, "Hello World")
	})
}

// rebootOnly reboots a machine as its administrator would, and returns how long the boot took.
func (c *cluster) rebootOnly(machine string) time.Duration {
	c.Helper()
	boots := func() int {
		all, err := c.lab.Status()
		if err != nil {
			c.Fatal(err)
		}
		return all[slices.IndexFunc(all, func(m lab.Machine) bool { return m.Name == machine })].Boots
	}
	before := boots()
	c.on(machine, "systemctl", "--no-block", "start", "reboot.target") // the reboot may end the command
	c.eventually(machine+" reboots", 2*time.Minute, func() (string, bool) { return c.boots(), boots() > before })
	c.eventually(machine+" has booted", time.Minute, func() (string, bool) {
		seen, code := c.on(machine, "sh", "-c", "systemctl list-jobs; systemctl is-active multi-user.target")
		return seen, code == 0
	})
	took, err := strconv.Atoi(c.must(machine, "sh", "-c",
		"echo $(($(systemctl show --value -p ActiveEnterTimestampMonotonic multi-user.target) - $(systemctl show --value -p UserspaceTimestampMonotonic)))"))
	if err != nil {
		c.Fatal(err)
	}
	return time.Duration(took) * time.Microsecond
}

func (c *cluster) rebootAndWait(machine string) time.Duration {
	c.Helper()
	took := c.rebootOnly(machine)
	c.eventually("clusterd answers on "+machine, time.Minute, func() (string, bool) {
		const needsCertificate = 5 // on an ordinary machine
		seen, code := c.on(machine, "clusterctl", "list-machines")
		return seen, code == 0 || code == needsCertificate
	})
	c.awaitAlive()
	return took
}

// BenchmarkBoot measures the time until multi-user.target with our units and without, in turns.
// The machine has a compose project with a route and a pool.
func BenchmarkBoot(b *testing.B) {
	const rounds, addedMax = 5, time.Second
	for _, profile := range allProfiles {
		b.Run(string(profile), func(b *testing.B) {
			c := ownCluster(b, servers(lab.Options{Name: "boot", Machines: 1, Profiles: []lab.Profile{profile}}))
			c.ctl("ingress", "enable")
			c.ctl("apply", "--yes", c.file("compose.yaml", fmt.Sprint("name: site\n", everyFeature)))
			var with, without []time.Duration
			for range rounds {
				c.must("m1", "systemctl", "disable", "clusterd")
				without = append(without, c.rebootOnly("m1"))
				c.must("m1", "systemctl", "enable", "clusterd")
				with = append(with, c.rebootAndWait("m1"))
				c.becomeActive("site-web")
			}
			slices.Sort(with)
			slices.Sort(without)
			floor, added := without[rounds/2], with[rounds/2]-without[rounds/2]
			b.ReportMetric(floor.Seconds(), "without-s")
			b.ReportMetric(added.Seconds(), "added-s")
			goal.AtMost(b, fmt.Sprint("seconds that our units add to a boot of ", floor), added.Seconds(), addedMax.Seconds())
		})
	}
}
