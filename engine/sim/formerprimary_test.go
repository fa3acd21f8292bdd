package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// tellOfPair tells one story without random faults.
func tellOfPair(t *testing.T, change func(*layout), story func(replicatedPair)) {
	o := simulation(func(w *world) {
		l := newLedger("cp2", false)
		change(&l.layout)
		w.ledgers = map[string]*ledger{l.kind: l}
		w.found()
		w.run(copiesTroubled)
		story(w.startPair(""))
	}, 0).Tell(t, 1, true)
	if len(o.Wrong) > 0 {
		t.Error(o.Wrong, o.Story)
	}
}

// The unit stays assigned to its former primary. It must neither start on the old data there, nor
// keep that machine from getting the new data.
//
//test:norace it simulates clusters
func TestDataReturnsToTheOnlyMachineThatFits(t *testing.T) {
	for _, volumeFiles := range []bool{false, true} {
		t.Run(fmt.Sprint("volume files ", volumeFiles), func(t *testing.T) {
			tellOfPair(t, func(l *layout) { l.volumeFiles = volumeFiles }, func(p replicatedPair) {
				for _, m := range p.machines {
					if m != p.primary {
						m.unfit = true
						p.settings("take the tier from", m, &registry.Settings{Version: registry.RecordVersion})
					}
				}
				p.isolatePrimary()
				if p.run(time.Minute); p.datasetNow("cp2").Primary != string(p.standby.id) {
					p.broken("the standby is not promoted")
				}
				p.primary.pool.blocked = time.Time{}
				p.primary.heal()
				p.run(time.Minute)
				p.wantOn(p.primary)
			})
		})
	}
}

//test:norace it simulates a cluster
func TestWritersLeaveABrokenPoolBeforeTheyStartElsewhere(t *testing.T) {
	tellOfPair(t, func(l *layout) { l.volumeFiles, l.side = true, byVolume }, func(p replicatedPair) {
		p.primary.pool.Break()
		p.primary.pool.failed = true
		p.wantOn(p.standby)
	})
}
