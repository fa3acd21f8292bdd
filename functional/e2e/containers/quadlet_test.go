package containers

import (
	"os"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestQuadletFiles starts small Quadlet files for each key and habit that people
// have. Most are jobs that look around in their container and fail if something isn't as
// podman's manual says.
func TestQuadletFiles(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "quadlet", Machines: 1})
	c.Must("m1", "sh", "-c", "mkdir -p -m 700 /etc/credstore && printf swordfish >/etc/credstore/quadlet-password")
	const dir = "functional/testdata/quadlet"
	c.Ctl("start", "--timeout", "3m", dir)
	for unit, want := range map[string]string{
		"server.service":  "active",
		"reload.service":  "active",
		"nightly.timer":   "active",
		"nightly.service": "inactive", // its timer starts it
	} {
		if p := c.Show("m1", unit, "ActiveState"); p["ActiveState"] != want {
			t.Errorf("%s is %s, want %s", unit, p["ActiveState"], want)
		}
	}
	c.Must("m1", "systemctl", "reload", "reload.service", "signal.service")
	c.Must("m1", "nsrun", "exec", "systemd-reload", "test", "-e", "/tmp/reloaded")
	c.Eventually("the program heard the signal", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "signal.service")
		return seen, strings.Contains(seen, "reloaded")
	})

	// A second start changes nothing, and all goes as it came.
	if out := c.Ctl("start", dir); strings.Contains(out, "waiting") {
		t.Errorf("started again: %s", out)
	}
	c.Ctl("destroy", dir)
	if rest := c.Units(); len(rest) != 0 {
		t.Errorf("left after destroying: %s", cluster.Summary(rest))
	}
	if left := c.Must("m1", "nsrun", "ps", "-aq"); left != "" {
		t.Errorf("containers left: %s", left)
	}
}

// TestQuadletShop starts what people have in a directory on a cluster: a pod, a database
// on the same network, volumes and a job at night. It stays with its data when its machine
// dies, and is there again with it.
func TestQuadletShop(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "shop", Machines: 3})
	c.NeedsProgram("wget")
	c.Ctl("start", "--timeout", "2m", "functional/testdata/shop")
	together := func() string {
		t.Helper()
		machine := ""
		for name, s := range c.Active("web.service", "app.service", "cache.service", "db.service", "front-pod.service", "shop-network.service", "data-volume.service") {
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
		c.Eventually(when+": the shop's page", cluster.Soon, func() (string, bool) {
			out, _ = c.On(machine, "wget", "-q", "-T", "5", "-t", "1", "-O", "-", "http://127.0.0.1:8088/cgi-bin/index.cgi")
			return out, strings.HasPrefix(out, "page ") && strings.HasSuffix(out, " cached")
		})
		return out
	}
	first := page("started")

	// The pod's containers stop and start with it, and the database keeps its count.
	c.Ctl("restart", "front.pod", "db.container")
	c.Ctl("start", "functional/testdata/shop")
	if again := page("restarted"); again == first {
		t.Errorf("the database lost its count: %s", again)
	}

	c.Must(machine, "systemctl", "start", "nightly.service")
	c.Must(machine, "test", "-s", "/var/backups/uploads.tar")

	if err := c.Lab.Kill(machine); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the shop waits for its data", 2*cluster.Soon, func() (string, bool) {
		seen := c.Try("explain", "db").String()
		return seen, strings.Contains(seen, "its data")
	})
	if err := c.Lab.Start(t.Context(), machine); err != nil {
		t.Fatal(err)
	}
	if back := page("its machine is back"); back == first {
		t.Errorf("the database lost its count: %s", back)
	}
	if _, err := os.Stat("functional/testdata/shop/README.md"); err != nil {
		t.Error(err) // which isn't a unit, and was passed over
	}
}
