package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// TestAllFeaturesAtOnce has one cluster with releases of a set, overlay networks, a replicated
// volume whose unit is on one of them, a floating address, and a unit that starts first. Machines
// reboot and change their addresses, and everything but a restore goes wrong. The rules of all these
// features apply.
//
//test:norace it simulates many clusters
//test:data a replicated volume among other features
func TestAllFeaturesAtOnce(t *testing.T) {
	simulation((*world).liveWithEverything, 100, 200022, 200225, 200560, 201213, 202643, 204355, 205213,
		208433, 208944, 217136, 218264, 219755, 528223292).Run(t)
}

func (w *world) liveWithEverything() {
	r := w.dice("everything")
	volume := pick(r, "cp2", "cp3")
	w.hasData, w.floats, w.healthy = true, true, map[unit.Name]time.Time{}
	w.years, w.lans, w.ledgers = newYears(false), newLans(), map[string]*ledger{volume: newLedger(volume, false)}
	w.shop = &shop{sources: newSources(r), until: time.Now().Add(copiesTroubled), plans: map[string]*planned{}, faults: true}
	w.found()
	for _, m := range w.machines {
		m.enlist()
	}

	database := unit.Name(volume + ".service")
	w.define(networkOf(database), networkText(r, networkOf(database)))
	w.names = []unit.Name{database, strictKind + "1.service", firstKind + "1.service"}
	for _, u := range w.names {
		w.submit(u)
	}
	w.apply("first operator", directoryOf(w.shop.sources), false)
	w.keepWriting()

	deployments := []mishap{
		{"release", func(w *world, _ *machine) { w.operate("first operator") }},
		{"members", func(w *world, _ *machine) { w.submitMembers(w.dice("members")) }},
	}
	for range 8 + r.IntN(12) {
		what, m := pick(r, pick(r, deployments, plannedMoves, plannedMoves, copyMishaps, changesWithDisk)...), pick(r, w.machines...)
		w.after(r.upTo(copiesTroubled-10*time.Second), func() { what.do(w, m) })
	}
	w.suffer(copiesTroubled)

	w.recoverCopies()
	w.awaitRelease()
	if m := w.dead; m != nil { // its units have to catch up
		w.dead = nil
		m.boot()
	}
	w.run(time.Minute) // a slow job may still run, or a stand-in's file be collected
	since := time.Now()
	if w.run(100 * time.Second); !w.endless {
		w.settled(since)
		w.changesSettled()
		w.copiesSettled()
		w.checkCopies()
		w.checkJoined()
		w.noStandInIsLeft()
	}
}
