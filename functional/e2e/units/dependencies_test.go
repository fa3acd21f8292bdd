package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestRequiredUnitsRunTogether: what systemd can only run on one machine gets one,
// at once and one after the other, and leaves it together.
func TestRequiredUnitsRunTogether(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("gr-web.service", "gr-db.service", "gr-late.service", "gr-docker.service")
	requires := func(name string) string {
		return cluster.Sleeper("[Unit]\nRequires=" + name + "\nAfter=" + name + "\n")
	}
	c.Ctl("start", c.File("gr-web.service", requires("gr-db.service")), c.File("gr-db.service", cluster.Sleeper("")))
	c.Ctl("start", c.File("gr-late.service", requires("gr-web.service")))
	together := func(when string) string {
		t.Helper()
		at := c.MachineOf("gr-*")
		if len(at) != 3 || at["gr-web.service"] != at["gr-db.service"] || at["gr-late.service"] != at["gr-db.service"] {
			t.Fatalf("%s they are apart: %v", when, at)
		}
		return at["gr-db.service"]
	}
	from := together("at first")
	defer c.Ctl("machine", "restore", from)
	c.Ctl("machine", "drain", from)
	if together("after a drain") == from {
		t.Errorf("they are still on %s, which is drained", from)
	}
	c.Ctl("start", c.File("gr-docker.service", requires("docker.service docker.socket"))) // each machine's own
}

// TestTimerFindsItsService: that is only submitted, before the timer or after it.
func TestTimerFindsItsService(t *testing.T) {
	c := cluster.Borrow(t)
	const job = "[Service]\nType=oneshot\nExecStart=/bin/echo gr-done\n"
	const timer = "[Timer]\nOnActiveSec=100ms\nAccuracySec=1ms\n"
	c.Destroyed("gr-a.timer", "gr-a.service", "gr-b.timer", "gr-b.service")
	c.Ctl("submit", c.File("gr-a.service", job))
	c.Ctl("start", c.File("gr-a.timer", timer))
	c.Refused(6, []string{"gr-b.timer: not placed: it requires gr-b.service, which no machine has", "clusterctl submit gr-b.service"},
		"start", c.File("gr-b.timer", timer))
	c.Ctl("submit", c.File("gr-b.service", job))
	for _, name := range []string{"gr-a.service", "gr-b.service"} {
		c.Eventually("the run of "+name, cluster.Soon, func() (string, bool) {
			said := c.Ctl("journal", name)
			return said, strings.Contains(said, "gr-done")
		})
	}
}

// TestUnitWaitsForWhatItRequires: what nobody has is named, and submitting it is enough.
func TestUnitWaitsForWhatItRequires(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("gr-lone.service", "gr-none.service")
	c.Refused(6, []string{"not placed: it requires gr-none.service, which no machine has", "clusterctl submit gr-none.service"},
		"start", c.File("gr-lone.service", cluster.Sleeper("[Unit]\nRequires=gr-none.service\nAfter=gr-none.service\n")))
	if r := c.Try("explain", "gr-lone.service"); !strings.Contains(r.Stdout, "What would help: submit gr-none.service") {
		t.Errorf("explain says\n%s", r)
	}
	c.Ctl("submit", c.File("gr-none.service", cluster.Sleeper("")))
	c.Eventually("gr-lone.service to run", cluster.Soon, func() (string, bool) {
		units := c.Units("gr-lone*")
		return cluster.Summary(units), len(on(units)) == 1
	})
}

// TestOrderAcrossMachines: [X-Cluster] After= waits for a unit on any machine.
func TestOrderAcrossMachines(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("gr-2nd.service", "gr-1st.service")
	c.Refused(6, []string{"not placed: it comes after gr-1st.service, which the cluster doesn't know"},
		"start", c.File("gr-2nd.service", cluster.Sleeper("[X-Cluster]\nAfter=gr-1st.service\nConflicts=gr-1st.service\n")))
	c.Ctl("start", c.File("gr-1st.service", cluster.Sleeper("")))
	c.Eventually("gr-2nd.service to run", cluster.Soon, func() (string, bool) {
		units := c.Units("gr-2nd*")
		return cluster.Summary(units), len(on(units)) == 1
	})
}
