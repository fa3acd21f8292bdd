package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/machinecalls"
	"github.com/clusterd/clusterd/unit"
)

// TestDrainsKeepAnInstance drains, reboots and moves instances without MinAvailable=, which begin on
// one machine, while leaders change. The rule: at every moment, one is active in some systemd.
//
//test:norace it simulates many clusters
func TestDrainsKeepAnInstance(t *testing.T) { simulation((*world).liveWithDrains, 30).Run(t) }

func (w *world) liveWithDrains() {
	w.years = newYears(false)
	w.found()
	r := w.dice("operator")
	for _, m := range w.machines[1:] {
		w.settings("cordon", m, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
	}
	kind := pick(r, "web", "one")
	for i := range 2 + r.IntN(2) {
		w.names = append(w.names, unit.Name(fmt.Sprintf("%s@%d.service", kind, i+1)))
		w.submit(w.names[i])
	}
	w.run(20 * time.Second)
	for _, m := range w.machines {
		m.enlist()
		m.restore()
	}
	w.replicas = w.names
	if r.sometimes(4) { // without drains, which could leave the instances no other machine
		w.orderReboots()
	} else {
		for range 8 {
			mishapCalled(pick(r, "drain", "drain", "move")).do(w, pick(r, w.machines...))
			w.run(r.upTo(pick(r, 50*time.Millisecond, 10*time.Second)))
			m := pick(r, w.machines[:2]...)
			if r.sometimes(4) && kind == "web" {
				m.crash()
				m.start()
			}
			w.askSurvival(m, machinecalls.SurvivalRequest{}) // which must leave the engine as it was
		}
	}
	w.run(5 * time.Minute)
	w.replicas = nil
	w.settled(time.Now())
}

func (w *world) isActive(u unit.Name) bool {
	return slices.ContainsFunc(w.machines, func(m *machine) bool {
		r := m.systemd.runs[u]
		return m.on && r != nil && r.active == "active"
	})
}

// checkReplicas is called after each step.
func (w *world) checkReplicas() {
	if len(w.replicas) > 0 && !slices.ContainsFunc(w.replicas, w.isActive) {
		w.broken("none of %v is active", w.replicas)
		w.replicas = nil
	}
}
