package functional

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestQuadletFiles starts small Quadlet files for each key and habit that people
// have. Most are jobs that look around in their container and fail if something isn't as
// podman's manual says.
func TestQuadletFiles(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "quadlet", Machines: 1})
	c.must("m1", "sh", "-c", "mkdir -p -m 700 /etc/credstore && printf swordfish >/etc/credstore/quadlet-password")
	const dir = "testdata/quadlet"
	c.ctl("start", "--timeout", "3m", dir)
	for unit, want := range map[string]string{
		"server.service":  "active",
		"reload.service":  "active",
		"nightly.timer":   "active",
		"nightly.service": "inactive", // its timer starts it
	} {
		if p := c.show("m1", unit, "ActiveState"); p["ActiveState"] != want {
			t.Errorf("%s is %s, want %s", unit, p["ActiveState"], want)
		}
	}
	c.must("m1", "systemctl", "reload", "reload.service", "signal.service")
	c.must("m1", "nsrun", "exec", "systemd-reload", "test", "-e", "/tmp/reloaded")
	c.eventually("the program heard the signal", soon, func() (string, bool) {
		seen := c.ctl("journal", "signal.service")
		return seen, strings.Contains(seen, "reloaded")
	})

	// A second start changes nothing, and all goes as it came.
	if out := c.ctl("start", dir); strings.Contains(out, "waiting") {
		t.Errorf("started again: %s", out)
	}
	c.ctl("destroy", dir)
	if rest := c.units(); len(rest) != 0 {
		t.Errorf("left after destroying: %s", summary(rest))
	}
	if left := c.must("m1", "nsrun", "ps", "-aq"); left != "" {
		t.Errorf("containers left: %s", left)
	}
}

// TestQuadletShop starts what people have in a directory on a cluster: a pod, a database
// on the same network, volumes and a job at night. It stays with its data when its machine
// dies, and is there again with it.
func TestQuadletShop(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "shop", Machines: 3})
	c.needsProgram("wget")
	c.ctl("start", "--timeout", "2m", "testdata/shop")
	together := func() string {
		t.Helper()
		machine := ""
		for name, s := range c.active("web.service", "app.service", "cache.service", "db.service", "front-pod.service", "shop-network.service", "data-volume.service") {
			if machine == "" {
				machine = s.Hostname
			}
			if s.Hostname != machine {
				t.Fatalf("%s is on %s, others are on %s", name, s.Hostname, machine)
			}
		}
		return machine
	}
	machine := together()
	page := func(when string) string {
		t.Helper()
		var out string
		c.eventually(when+": the shop's page", soon, func() (string, bool) {
			out, _ = c.on(machine, "wget", "-q", "-T", "5", "-t", "1", "-O", "-", "http://127.0.0.1:8088/cgi-bin/index.cgi")
			return out, strings.HasPrefix(out, "page ") && strings.HasSuffix(out, " cached")
		})
		return out
	}
	first := page("started")

	// The pod's containers stop and start with it, and the database keeps its count.
	c.ctl("restart", "front.pod", "db.container")
	c.ctl("start", "testdata/shop")
	if again := page("restarted"); again == first {
		t.Errorf("the database lost its count: %s", again)
	}

	c.must(machine, "systemctl", "start", "nightly.service")
	c.must(machine, "test", "-s", "/var/backups/uploads.tar")

	if err := c.lab.Kill(machine); err != nil {
		t.Fatal(err)
	}
	c.eventually("the shop waits for its data", 2*soon, func() (string, bool) {
		seen := c.try("explain", "db").String()
		return seen, strings.Contains(seen, "its data")
	})
	if err := c.lab.Start(t.Context(), machine); err != nil {
		t.Fatal(err)
	}
	if back := page("its machine is back"); back == first {
		t.Errorf("the database lost its count: %s", back)
	}
	if _, err := os.Stat("testdata/shop/README.md"); err != nil {
		t.Error(err) // which isn't a unit, and was passed over
	}
}
