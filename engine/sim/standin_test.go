package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/sim/exception"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// TestOneCopyAlwaysServes changes, breaks and restarts units that start first. In half of the
// seeds everything else goes wrong, too, and operators also stop and destroy them.
//
//test:norace it simulates many clusters
func TestOneCopyAlwaysServes(t *testing.T) {
	simulation((*world).liveWithHandovers, 500, 100060, 200124, 213200, 217959).Run(t)
}

const (
	firstKind = "fir"
	firstText = "[Service]\nExecStart=/bin/serve\n[X-Cluster]\nUpdateOrder=start-first\nUpdateSettle=2s\n"
)

func (w *world) liveWithHandovers() {
	w.floats = true
	w.found()
	for i := range 2 {
		w.names = append(w.names, unit.Name(fmt.Sprintf("%s%d.service", firstKind, i+1)))
		w.submit(w.names[i])
	}
	w.run(5 * time.Second)
	r := w.dice("operator")
	faults := r.sometimes(2)
	for range 1 + r.IntN(4) {
		at := r.upTo(2 * time.Minute)
		for range 1 + r.IntN(3) { // these follow each other closely
			w.after(at+r.upTo(6*time.Second), func() {
				if r := w.dice("command"); faults && r.sometimes(3) {
					w.command(r)
				} else {
					c := commands[pick(r, 2, 4, 4, 5)]
					w.order(c.text, pick(r, w.names...), c.do)
				}
			})
		}
	}
	if r := w.dice("restore"); faults && r.sometimes(8) {
		w.after(r.upTo(time.Minute), func() { w.backUp(r.upTo(time.Minute)) })
	}
	if w.gapless = !faults; faults {
		w.suffer(2 * time.Minute)
	} else {
		w.run(2 * time.Minute)
	}
	if w.restores > 0 {
		w.run(time.Minute)
		w.adopt()
	}
	w.run(time.Minute) // a late stand-in's file is collected after that long
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
		w.noStandInIsLeft()
	}
}

// keepsServing is told of each run that is no longer active. Without faults, a unit or its stand-in always is.
func (s *systemd) keepsServing(u unit.Name) {
	u, _ = u.StandsInFor()
	active := func(u unit.Name) bool { return s.runs[u] != nil && s.runs[u].active == "active" }
	if s.gapless && !active(u) && !active(u.StandIn()) {
		s.broken("no copy of %s serves on %s", u, s.machine.name)
	}
}

// leavesWithOldCopy reports whether u is a stand-in whose unit is leaving the machine. It serves as
// long as that copy does, even if the next machine has a stand-in for a later version by then.
func (w *world) leavesWithOldCopy(u unit.Name, m *machine) bool {
	of, isStandIn := u.StandsInFor()
	a, _ := registry.Decode[registry.Assignment](w.latest[registry.AssignmentKey(m.id, of)])
	return isStandIn && (a.GetLingers() || a.GetTarget() == registry.Target_GONE)
}

// noStandInIsLeft allows only those that serve for a unit whose text is broken, and what a dead machine has.
func (w *world) noStandInIsLeft() {
	for _, u := range w.names {
		for _, m := range w.machines {
			r := m.systemd.runs[u.StandIn()]
			serves := r != nil && r.active == "active" && w.unitNow(u).Target == registry.Target_LAUNCHED
			if serves && w.Excuses(exception.StandInLeft, w.isBroken(w.unitNow(u))) {
				continue
			}
			if r != nil && r.alive() {
				w.broken("the stand-in of %s still runs on %s", u, m.name)
			}
			for key := range w.latest {
				isOfStandIn := strings.HasSuffix(key, string(m.id)+"/"+string(u.StandIn()))
				if isOfStandIn && !w.Excuses(exception.AwaitsDeadMachine, m == w.dead) {
					w.broken("%s is still there", key)
				}
			}
		}
	}
}
