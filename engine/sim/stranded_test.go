package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// withoutRandomFaults tells a story that random faults would seldom produce.
func withoutRandomFaults(story func(*world)) func(*world) {
	return func(w *world) {
		w.ledgers = map[string]*ledger{"cp2": newLedger("cp2", false)}
		w.found()
		w.run(copiesTroubled) // until then, new terms meet random faults
		story(w)
	}
}

// TestStandbyOutlivesPrimaryAndRegistry loses a primary, and restores a registry that is older than
// its volume. The unit waits for the primary, but the standby's copy must be listed meanwhile.
//
//test:norace it simulates clusters
//test:data the last copy
func TestStandbyOutlivesPrimaryAndRegistry(t *testing.T) {
	simulation(withoutRandomFaults(func(w *world) {
		p := w.restoreToBeforePair()
		p.standby.boot()
		if w.run(time.Minute); w.datasetNow("cp2") == nil {
			w.broken("the copy on %s has no record, and so can't be promoted", p.standby.name)
			return
		}
		w.dead = p.primary
		w.confirmDead()
		p.wantOperator()
	}), 3).Run(t)
}

// TestCutOffSuccessorBecomesAStandby cuts a machine off while its unit waits for the volume. Once
// it is back, nothing there may go on waiting, and the volume can move to it.
//
//test:norace it simulates clusters
//test:data hand-overs
func TestCutOffSuccessorBecomesAStandby(t *testing.T) {
	simulation(withoutRandomFaults(func(w *world) {
		p := w.startPair("")
		next := p.standby
		assigned := func() bool { return w.latest[registry.AssignmentKey(next.id, "cp2.service")].Key != "" }
		w.ledgerOf("cp2").atNextTerm = func() {
			next.pool.Freeze(2 * time.Second) // so that it serves only once the registry is out of reach
			next.pool.disturb(2 * time.Second)
		}
		w.moveVolume("cp2", next)
		w.runUntil("the volume has moved", func() bool { return w.datasetNow("cp2").Primary == string(next.id) })
		w.runUntil("the unit has followed", assigned)
		w.run(w.dice("cut").upTo(time.Second))
		next.cut = true
		w.spread()
		w.run(time.Minute)
		w.followAdvice()
		p.wantOn(p.primary)
		next.heal()
		w.runUntil("the unit that waited is taken off "+next.name, assigned)
		w.runUntil("it is gone there", func() bool { return !assigned() })
		w.run(time.Minute)
		w.moveVolume("cp2", next)
		p.wantOn(next)
	}), 3, 109873339).Run(t)
}

func (w *world) runUntil(what string, holds func() bool) {
	for end := time.Now().Add(20 * time.Second); !holds() && !w.endless; w.run(time.Millisecond) {
		if time.Now().After(end) {
			w.broken("20 s have passed before %s", what)
			return
		}
	}
}
