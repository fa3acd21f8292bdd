package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// TestPlannedMovesStopFirst drains machines and moves units without Fencing=, while leaders change.
// The rule: no unit ever has processes on two machines.
//
//test:norace it simulates many clusters
func TestPlannedMovesStopFirst(t *testing.T) { simulation((*world).liveWithPlannedMoves, 20).Run(t) }

func (w *world) liveWithPlannedMoves() {
	w.years = newYears(false)
	w.found()
	w.names = []unit.Name{"web@1.service", "web@2.service", "web@3.service"}
	for _, u := range w.names {
		w.submit(u)
	}
	w.run(20 * time.Second)
	w.singles = w.names
	r := w.dice("operator")
	for range 8 {
		mishapCalled(pick(r, "drain", "move")).do(w, pick(r, w.machines...))
		w.run(r.upTo(pick(r, 500*time.Millisecond, 10*time.Second)))
		if m := pick(r, w.machines...); r.sometimes(4) {
			m.crash()
			m.start()
		}
	}
	w.run(2 * time.Minute) // less than a machine's own limit for the wait
	for _, u := range w.names {
		w.expectActive(u, true, "after the moves")
	}
	w.run(3 * time.Minute)
	w.settled(time.Now())
}

// checkSingles is called after each step.
func (w *world) checkSingles() {
	for _, u := range w.singles {
		on := slices.DeleteFunc(slices.Clone(w.machines), func(m *machine) bool {
			r := m.systemd.runs[u]
			return r == nil || !r.alive()
		})
		if len(on) > 1 {
			w.broken("%s runs on %s and on %s", u, on[0].name, on[1].name)
			w.singles = nil
		}
	}
}
