package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

const sideUnit = "cp2-side.service"

// loadSideUnit leaves the unit stopped, so that its volume can change its dataset.
func (p replicatedPair) loadSideUnit(with tie) {
	p.ledgers["cp2"].side = with
	p.order(submit, sideUnit, func(next *registry.Unit, text string) string {
		next.Target = registry.Target_LOADED
		return text
	})
}

// restoreToBeforeTie ties the side unit to the main one, and restores a registry that knows nothing of it.
func (p replicatedPair) restoreToBeforeTie(meanwhile func()) {
	p.backUp(2 * time.Minute)
	p.loadSideUnit(byMachineOf)
	p.run(20 * time.Second)
	p.submit(sideUnit)
	if p.run(40 * time.Second); !slices.Contains(p.datasetNow("cp2").Volumes, "cp2-side") {
		p.broken("the volume has not joined: %v", p.datasetNow("cp2"))
	}
	p.run(59 * time.Second)
	meanwhile()
	p.run(time.Minute)
}

func (p replicatedPair) wantSideUnit() {
	if p.run(time.Minute); p.activeRun(sideUnit) == nil {
		p.broken("%s does not run: %v", sideUnit, p.datasetNow("cp2-side"))
	}
}

//test:norace it simulates a cluster
func TestRestoredRecordFindsItsMergedVolume(t *testing.T) {
	tellOfPair(t, func(l *layout) {
		l.side = untied
		l.wasApart = true
	}, func(p replicatedPair) {
		p.moveVolume("cp2-side", p.primary)
		p.run(time.Minute)
		p.restoreToBeforeTie(func() {})
		p.primary.cutPower(time.Second)
		p.wantSideUnit()
	})
}

// The rules see whether the side unit finds its writes.
//
//test:norace it simulates clusters
func TestVolumeThatARestoredRecordLacksKeepsItsData(t *testing.T) {
	for _, primaryIsLost := range []bool{false, true} {
		t.Run(fmt.Sprint("holder is lost ", primaryIsLost), func(t *testing.T) {
			tellOfPair(t, func(*layout) {}, func(p replicatedPair) {
				p.restoreToBeforeTie(func() {
					if primaryIsLost {
						p.primary.powerOff()
					}
				})
				p.primary.powerOff()
				p.dead = p.primary
				p.confirmDead()
				p.run(time.Minute)
				p.followAdvice()
				p.wantOn(p.standby)
				l := p.ledgers["cp2"]
				l.side = untied
				l.wasApart = true
				p.submit(sideUnit)
				p.wantSideUnit()
			})
		})
	}
}

// The engine can't stop a unit that the registry lacks, so a hand-over would never end.
//
//test:norace it simulates a cluster
func TestHandOverWaitsForAnUnclaimedUser(t *testing.T) {
	tellOfPair(t, func(*layout) {}, func(p replicatedPair) {
		p.restoreToBeforeTie(func() {})
		p.moveVolume("cp2", p.standby)
		if p.wantOn(p.primary); !strings.Contains(p.datasetNow("cp2").Declined, sideUnit) {
			p.broken("the move is not declined: %v", p.datasetNow("cp2"))
		}
		p.settings("drain", p.primary, &registry.Settings{Version: registry.RecordVersion, Drain: true})
		if p.wantOn(p.primary); p.activeRun("cp2.service") == nil {
			p.broken("the drain has stopped the main unit")
		}
		if pending := p.latest[registry.PendingKey("cp2.service")].Value; !strings.Contains(string(pending), sideUnit) {
			p.broken("the drain does not name %s: %q", sideUnit, pending)
		}
		p.submit(sideUnit)
		p.wantOn(p.standby)
	})
}

//test:norace it simulates a cluster
func TestUnitWaitsForTheRecoveryOfItsUnlistedVolume(t *testing.T) {
	tellOfPair(t, func(*layout) {}, func(p replicatedPair) {
		p.restoreToBeforeTie(p.primary.powerOff)
		p.dead = p.primary
		p.confirmDead()
		l := p.ledgers["cp2"]
		l.side = untied
		l.wasApart = true
		p.submit(sideUnit)
		p.wantOperator()
		p.wantSideUnit()
	})
}

//test:norace it simulates a cluster
func TestVolumeFileWaitsForCopiesThatTheBackupLacks(t *testing.T) {
	o := simulation(withoutRandomFaults(func(w *world) {
		l := w.ledgers["cp2"]
		l.volumeFiles = true
		w.machines[0].unfit = true // so that an engine is left
		w.settings("take the tier from", w.machines[0], &registry.Settings{Version: registry.RecordVersion})
		p := w.restoreToBeforePair()
		w.submitCompanions(l)
		w.run(time.Second)
		w.machines[0].unfit = false
		w.settings("give the tier back to", w.machines[0], &registry.Settings{Version: registry.RecordVersion})
		w.run(time.Minute)
		p.standby.boot()
		p.primary.boot()
		p.wantOn(p.primary)
	}), 0).Tell(t, 1, true)
	if len(o.Wrong) > 0 {
		t.Error(o.Wrong, o.Story)
	}
}

// While no standby has the new dataset, the source keeps its own, older copy of the volume.
//
//test:norace it simulates clusters
func TestRestoredSourceYieldsToItsNewerCopy(t *testing.T) {
	for name, ties := range map[string][2]tie{"merge": {untied, byMachineOf}, "split": {byMachineOf, untied}} {
		t.Run(name, func(t *testing.T) {
			tellOfPair(t, func(l *layout) {
				l.side = ties[0]
				l.wasApart = true
			}, func(p replicatedPair) {
				p.moveVolume("cp2-side", p.primary)
				p.run(time.Minute)
				p.backUp(40 * time.Second)
				p.loadSideUnit(ties[1])
				joined := func() bool { return len(p.datasetNow("cp2-side").Sources) > 0 }
				startAt := time.Now().Add(10 * time.Second)
				p.runUntil("the unit has stopped", func() bool { return joined() || time.Now().After(startAt) })
				p.submit(sideUnit)
				p.runUntil("the volume has joined", joined)
				p.primary.pool.blocked = time.Now().Add(time.Minute)
				p.primary.pool.disturb(time.Minute)
				p.run(2 * time.Minute)
				p.primary.cutPower(time.Second)
				p.wantSideUnit()
			})
		})
	}
}
