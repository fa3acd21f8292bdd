package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// rebootAfter runs the engine for a while, and returns a machine's phase and the primaries of base and up.
// The news hold from when db.service has come to m2.
func (w *groupWorld) rebootAfter(id registry.MachineID, news string) string {
	for range 20 {
		w.answer()
		if len(w.records(registry.Single(registry.AssignmentKey("m2", "db.service")))) > 0 {
			w.say(news)
		}
		w.now = w.now.Add(time.Second)
		w.feed(w.x, w.now)
		w.carryOut(w.x.decided(w.now))
	}
	return fmt.Sprintf("%s %s %s", w.phaseOfReboot(id), w.datasets()["base"].Primary, w.datasets()["up"].Primary)
}

// twoDatasets has both on m1, with standbys on m2.
func twoDatasets(t *testing.T, route string) *groupWorld {
	w := newGroupWorld(t, "unit db.service launched g1 set:shop Copies=2 Volume=base\nunit web.service launched g1 set:shop Copies=2 Volume=up "+route)
	w.has("base", "m1", "m2")
	w.has("up", "m1", "m2")
	w.rebootAfter("m1", "")
	return w
}

func unreachedStandby(r *registry.DatasetReplica) {
	r.InSync, r.CaughtUp, r.StandbyProblems = nil, "", map[string]string{"m2": "no route"}
}

// spoil changes the primary's reports about the dataset up.
func (w *groupWorld) spoil(fault func(*registry.DatasetReplica)) {
	w.edit = func(name string, r *registry.DatasetReplica) {
		if name == "up" && r.Live != nil && fault != nil {
			fault(r)
		}
	}
}

//test:norace it computes in one goroutine
func TestRebootWaitsForReplicatedVolumes(t *testing.T) {
	const primary, standbyBack = "reboot m1 waiting", "reboot m2 down\nreturns m2 boot2"
	behind := func(r *registry.DatasetReplica) { r.InSync, r.CaughtUp = nil, "" }
	for name, row := range map[string]struct {
		machine       registry.MachineID
		order, news   string
		fault         func(*registry.DatasetReplica)
		during, after string
	}{
		"the standby is not reached yet": {"m1", primary, "", unreachedStandby, "leaving m2 m1", "down m2 m2"},
		"on two machines":                {"m1", "dies m3\nremoved m3\n" + primary, "", unreachedStandby, "leaving m2 m1", "down m2 m2"},
		"the standby is behind":          {"m1", primary, "", behind, "leaving m2 m1", "down m2 m2"},
		"the holder's service restarts": {"m1", primary, "", func(r *registry.DatasetReplica) { behind(r); r.Problem = "no answer" },
			"leaving m2 m1", "down m2 m2"},
		"an unloaded unit's last writes": {"m1", "unit web.service inactive g2 set:shop Copies=2 Volume=up\n" + primary, "", behind, "leaving m2 m1", "down m2 m1"},
		"the new holder is late": {"m1", primary, "", func(r *registry.DatasetReplica) {
			if r.Primary == "m2" {
				r.Live = nil
			}
		}, "leaving m2 m2", "down m2 m2"},
		"the unit still starts":         {"m1", primary, "observed m2 db.service activating", nil, "leaving m2 m2", "down m2 m2"},
		"a returned standby, unreached": {"m2", standbyBack, "", unreachedStandby, "back m1 m1", " m1 m1"},
		"a returned standby, behind":    {"m2", standbyBack, "", behind, "back m1 m1", " m1 m1"},
		"not for a drained standby":     {"m1", "drain m2\ndrain m3\n" + primary, "", nil, "down m1 m1", "down m1 m1"},
		"not to reboot a bad standby":   {"m2", "reboot m2 waiting", "", unreachedStandby, "down m1 m1", "down m1 m1"},
		"not on a third machine":        {"m3", "reboot m3 waiting", "", unreachedStandby, "down m1 m1", "down m1 m1"},
	} {
		for _, route := range []string{"", "Confirm=a.org"} {
			w := twoDatasets(t, route)
			w.say(row.order)
			w.spoil(row.fault)
			during := w.rebootAfter(row.machine, row.news)
			w.spoil(nil)
			if got, want := []string{during, w.rebootAfter(row.machine, "")}, []string{row.during, row.after}; !slices.Equal(got, want) {
				t.Errorf("%s %s: got %q, want %q", name, route, got, want)
			}
		}
	}
}

func TestRebootOfAPrimaryFailsWithItsStandbysProblem(t *testing.T) {
	w := twoDatasets(t, "")
	w.say("drain m3\nreboot m1 waiting")
	w.spoil(unreachedStandby)
	w.rebootAfter("m1", "")
	w.now = w.now.Add(time.Hour)
	if got := w.rebootAfter("m1", ""); !strings.HasPrefix(got, "failed: volume up") || !strings.Contains(got, "m2: no route") {
		t.Error(got)
	}
}
