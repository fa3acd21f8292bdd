package functional

import (
	"strings"
	"testing"
)

// TestRequiredUnitsRunTogether: what systemd can only run on one machine gets one,
// at once and one after the other, and leaves it together.
func TestRequiredUnitsRunTogether(t *testing.T) {
	c := clusterPool.cluster(t)
	c.destroyed("gr-web.service", "gr-db.service", "gr-late.service", "gr-docker.service")
	requires := func(name string) string { return sleeper("[Unit]\nRequires=" + name + "\nAfter=" + name + "\n") }
	c.ctl("start", c.file("gr-web.service", requires("gr-db.service")), c.file("gr-db.service", sleeper("")))
	c.ctl("start", c.file("gr-late.service", requires("gr-web.service")))
	together := func(when string) string {
		t.Helper()
		at := c.machineOf("gr-*")
		if len(at) != 3 || at["gr-web.service"] != at["gr-db.service"] || at["gr-late.service"] != at["gr-db.service"] {
			t.Fatalf("%s they are apart: %v", when, at)
		}
		return at["gr-db.service"]
	}
	from := together("at first")
	defer c.ctl("machine", "restore", from)
	c.ctl("machine", "drain", from)
	if together("after a drain") == from {
		t.Errorf("they are still on %s, which is drained", from)
	}
	c.ctl("start", c.file("gr-docker.service", requires("docker.service docker.socket"))) // each machine's own
}

// TestTimerFindsItsService: that is only submitted, before the timer or after it.
func TestTimerFindsItsService(t *testing.T) {
	c := clusterPool.cluster(t)
	const job, timer = "[Service]\nType=oneshot\nExecStart=/bin/echo gr-done\n", "[Timer]\nOnActiveSec=100ms\nAccuracySec=1ms\n"
	c.destroyed("gr-a.timer", "gr-a.service", "gr-b.timer", "gr-b.service")
	c.ctl("submit", c.file("gr-a.service", job))
	c.ctl("start", c.file("gr-a.timer", timer))
	c.refused(6, []string{"gr-b.timer: not placed: it requires gr-b.service, which no machine has", "clusterctl submit gr-b.service"},
		"start", c.file("gr-b.timer", timer))
	c.ctl("submit", c.file("gr-b.service", job))
	for _, name := range []string{"gr-a.service", "gr-b.service"} {
		c.eventually("the run of "+name, soon, func() (string, bool) {
			said := c.ctl("journal", name)
			return said, strings.Contains(said, "gr-done")
		})
	}
}

// TestUnitWaitsForWhatItRequires: what nobody has is named, and submitting it is enough.
func TestUnitWaitsForWhatItRequires(t *testing.T) {
	c := clusterPool.cluster(t)
	c.destroyed("gr-lone.service", "gr-none.service")
	c.refused(6, []string{"not placed: it requires gr-none.service, which no machine has", "clusterctl submit gr-none.service"},
		"start", c.file("gr-lone.service", sleeper("[Unit]\nRequires=gr-none.service\nAfter=gr-none.service\n")))
	if r := c.try("explain", "gr-lone.service"); !strings.Contains(r.stdout, "What would help: submit gr-none.service") {
		t.Errorf("explain says\n%s", r)
	}
	c.ctl("submit", c.file("gr-none.service", sleeper("")))
	c.eventually("gr-lone.service to run", soon, func() (string, bool) {
		units := c.units("gr-lone*")
		return summary(units), len(on(units)) == 1
	})
}

// TestOrderAcrossMachines: [X-Cluster] After= waits for a unit on any machine.
func TestOrderAcrossMachines(t *testing.T) {
	c := clusterPool.cluster(t)
	c.destroyed("gr-2nd.service", "gr-1st.service")
	c.refused(6, []string{"not placed: it comes after gr-1st.service, which the cluster doesn't know"},
		"start", c.file("gr-2nd.service", sleeper("[X-Cluster]\nAfter=gr-1st.service\nConflicts=gr-1st.service\n")))
	c.ctl("start", c.file("gr-1st.service", sleeper("")))
	c.eventually("gr-2nd.service to run", soon, func() (string, bool) {
		units := c.units("gr-2nd*")
		return summary(units), len(on(units)) == 1
	})
}
