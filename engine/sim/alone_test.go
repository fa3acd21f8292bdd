package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// loseAllStandbys leaves the primary without a machine for a copy, until a person says that the standby is dead.
func (g grantStory) loseAllStandbys() {
	g.settings("cordon", g.third, &registry.Settings{Version: registry.RecordVersion, Cordon: true})
	g.standby.powerOff()
	g.wantPause()
	g.confirmDeathOf(g.standby)
	g.wantConfirmsWithin(30 * time.Second)
	g.run(5 * time.Second)
	if d := g.datasetNow(g.l.kind); d.LapseUnixMs == 0 {
		g.broken("nothing says that writes are confirmed on one machine: %s", describe(d))
	}
}

//test:norace it simulates clusters
//test:data confirmed writes
func TestWritesGoOnAfterTheLastStandbyIsConfirmedDead(t *testing.T) {
	for name, tell := range map[string]func(grantStory){
		"until another standby is current": func(g grantStory) {
			g.loseAllStandbys()
			g.settings("uncordon", g.third, &registry.Settings{Version: registry.RecordVersion})
			g.run(time.Minute)
			if d := g.datasetNow(g.l.kind); !d.ConfirmsAlways || d.GoesAlone || d.LapseUnixMs != 0 {
				g.broken("answers don't need the new standby: %s", describe(d))
			}
			g.standby.boot()
		},
		"the confirmation counts once": func(g grantStory) {
			g.loseAllStandbys()
			g.standby.boot()
			g.run(time.Minute)
			g.standby.powerOff()
			g.wantPause()
			g.standby.boot()
		},
		"the dead standby is not promoted": func(g grantStory) {
			g.loseAllStandbys()
			g.primary.powerOff()
			g.standby.boot()
			g.run(time.Minute)
			g.wantWaits("may lack writes that callers saw confirmed")
			g.primary.boot()
			g.wantConfirmsWithin(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLedger("cp2", false)
			l.always = true
			o := simulation(func(w *world) { w.tellOfGrants(l, tell) }, 0).Tell(t, 1, true)
			if len(o.Wrong) > 0 {
				t.Fatalf("a rule is broken: %s\n%s", o.Wrong[0], o.Story)
			}
		})
	}
}
