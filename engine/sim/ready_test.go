package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func (p replicatedPair) spoilStandby() {
	p.standby.unfit = true
	p.settings("take the tier from", p.standby, &registry.Settings{Version: registry.RecordVersion})
	if p.run(15 * time.Second); !strings.Contains(p.datasetNow("cp2").Unready[string(p.standby.id)], tier) {
		p.broken("the standby counts as ready: %v", p.datasetNow("cp2"))
	}
}

func (p replicatedPair) breakPrimary() {
	p.primary.pool.Sync()
	p.primary.pool.Break()
	p.primary.pool.failed = true
}

func TestUnitFindsAReadyMachine(t *testing.T) {
	for name, story := range map[string]func(replicatedPair){
		"an unfit standby is replaced": func(p replicatedPair) {
			p.spoilStandby()
			p.run(time.Minute)
			if d := p.datasetNow("cp2"); len(d.Standbys) != 1 || slices.Contains(d.Standbys, string(p.standby.id)) {
				p.broken("it is not: %v", d)
			}
		},
		"the holder dies before that": func(p replicatedPair) {
			p.spoilStandby()
			p.primary.powerOff()
			p.run(90 * time.Second)
			p.wantOn(p.machineOf(registry.MachineID(p.datasetNow("cp2").Primary)))
		},
		"the holder stops fitting while a new version is watched": func(p replicatedPair) {
			p.order("change", "cp2.service", func(_ *registry.Unit, text string) string { return "# new\n" + text })
			p.run(3 * time.Second)
			p.primary.unfit = true
			p.settings("take the tier from", p.primary, &registry.Settings{Version: registry.RecordVersion})
			p.wantOn(p.standby)
		},
		"its pool turns read-only": func(p replicatedPair) {
			p.breakPrimary()
			p.wantOn(p.standby)
		},
		"it boots without its pool": func(p replicatedPair) {
			p.breakPrimary()
			p.primary.powerOff()
			p.primary.boot()
			p.wantOn(p.standby)
		},
		"so it does after a blackout": func(p replicatedPair) {
			p.breakPrimary()
			p.blackOut()
			p.primary.boot()
			p.bootAllButPrimary()
			p.wantOn(p.standby)
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := simulation(func(w *world) {
				w.ledgers = map[string]*ledger{"cp2": newLedger("cp2", false)}
				w.found()
				w.run(copiesTroubled) // until then, new terms meet random faults
				story(w.startPair(""))
			}, 0).Tell(t, 1, true)
			if len(o.Wrong) > 0 {
				t.Error(o.Wrong, o.Story)
			}
		})
	}
}
