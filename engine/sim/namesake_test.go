package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestUnitIsNotMistakenForItsNamesake destroys a unit that a machine has started but not reported,
// and submits another of that name. When the machine returns, both have the same generation.
//
//test:norace it simulates clusters
func TestUnitIsNotMistakenForItsNamesake(t *testing.T) {
	for _, c := range []struct {
		name  string
		unit  unit.Name
		added string
	}{
		{"a job with the same text runs again", "job1.service", ""},
		{"a service gets its new text", "web1.service", "[Service]\nNice=1\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(6) {
				o := simulation(func(w *world) {
					w.found()
					on := w.startUnreported(c.unit)
					text := w.textOf(w.unitNow(c.unit).File)
					w.order("destroy", c.unit, func(next *registry.Unit, _ string) string { next.Target = registry.Target_GONE; return "" })
					w.run(10 * time.Second)
					for _, m := range w.machines { // the new unit has to wait
						w.settings("drain", m, &registry.Settings{Drain: m != on})
					}
					w.order(submit, c.unit, func(next *registry.Unit, _ string) string {
						next.Target = registry.Target_LAUNCHED
						return text + c.added
					})
					on.heal()
					w.run(time.Minute)
					w.settled(time.Now())
				}, 0).Tell(t, seed+1, true)
				if len(o.Wrong) > 0 {
					t.Fatal(o.Story)
				}
			}
		})
	}
}

// startUnreported submits a unit, cuts its machine off as it starts there, and waits for the failover.
func (w *world) startUnreported(u unit.Name) *machine {
	w.submit(u)
	for range 10_000 {
		w.run(100 * time.Microsecond)
		for _, m := range w.machines {
			if m.systemd.runs[u] != nil {
				w.say("%s is cut off", m.name)
				m.cut = true
				w.spread()
				w.run(90 * time.Second)
				return m
			}
		}
	}
	panic("no machine starts " + u)
}
