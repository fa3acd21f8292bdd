package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// grantStory has a unit with standbys and callers. Its seeds are odd, so that a machine which is cut
// off from the registry still reaches the other replicators, and no multiples of five, so that it can freeze.
type grantStory struct {
	*callers
	primary, standby, third *machine
	run0                    *running // the unit's first run
}

func (g grantStory) wantSameRun(why string) {
	if r := g.primary.systemd.runs[g.l.main()]; r != g.run0 || r.active != "active" || r.frozen {
		g.broken("the unit does not run on as it was, %s", why)
	}
}

func (g grantStory) wantWaits(text string) {
	if d := g.datasetNow(g.l.kind); !strings.Contains(d.Waits, text) {
		g.broken("the volume does not wait for %q: %s", text, describe(d))
	}
}

// wantOnWithin waits until the unit writes on one of some machines.
func (g grantStory) wantOnWithin(most time.Duration, machines ...*machine) {
	runs := func(m *machine) bool { return len(m.mountsOf(g.l.kind)) > 0 }
	for end := time.Now().Add(most); !slices.ContainsFunc(machines, runs); g.run(100 * time.Millisecond) {
		if time.Now().After(end) {
			g.broken("the unit is not on %s after %v", machines[0].name, most)
			return
		}
	}
}

// wantServiceFor wants the unit to run undisturbed, and no answer to fail.
func (g grantStory) wantServiceFor(d time.Duration) {
	began, refused := time.Now(), g.refused
	for time.Since(began) < d && len(g.wrong) == 0 {
		g.run(time.Second)
		g.wantSameRun("though a source of its lease is there")
	}
	if n := g.l.confirmedSince(began); g.refused > refused || n < int(d/time.Second)/2 {
		g.broken("%d answers have failed, and %d were confirmed", g.refused-refused, n)
	}
}

func (m *machine) cutOff() {
	m.say("%s is cut off", m.name)
	m.cut = true
	m.spread()
}

func (m *machine) block(d time.Duration) {
	m.say("%s: streams are blocked for %v", m.name, d)
	m.pool.blocked = time.Now().Add(d)
	m.pool.disturb(d)
}

var grantStories = []struct {
	name, kind string
	tell       func(grantStory)
}{
	{"no quorum", "cp2", func(g grantStory) {
		g.leaderless = true
		g.store.Cut()
		g.wantServiceFor(2 * time.Minute)
		g.elect()
		g.wantServiceFor(30 * time.Second)
	}},
	{"a holder without the registry", "cp3", func(g grantStory) {
		g.primary.cutOff()
		g.wantServiceFor(90 * time.Second)
		if !g.datasetNow(g.l.kind).RunsOnGrant() {
			g.broken("the record does not say that the holder runs on")
		}
		g.primary.heal()
		g.wantServiceFor(30 * time.Second)
	}},
	{"an operator ends a grant", "cp2", func(g grantStory) {
		g.primary.cutOff()
		g.run(40 * time.Second)
		g.wish("volume promote", g.l.kind, func(d *registry.Dataset) bool { d.AcceptLoss = true; return true })
		g.wantOnWithin(10*time.Second, g.standby)
	}},
	{"a dead standby", "cp2", func(g grantStory) {
		g.third.block(time.Hour) // or it would get a copy at once
		g.standby.powerOff()
		g.wantServiceFor(40 * time.Second)
		g.primary.powerOff()
		g.standby.boot()
		g.run(time.Minute)
		g.wantWaits("may lack writes that callers saw confirmed")
	}},
	{"the holder's service restarts without its standby", "cp2", func(g grantStory) {
		g.third.block(time.Hour)
		g.standby.block(25 * time.Second)
		g.wantServiceFor(15 * time.Second)
		g.primary.startReplicator()
		g.run(time.Second)
		g.primary.powerOff()
		g.run(time.Minute)
		g.wantWaits("may lack writes that callers saw confirmed")
	}},
	{"a standby that has returned", "cp2", func(g grantStory) {
		g.third.block(time.Hour)
		g.standby.block(20 * time.Second)
		g.wantServiceFor(40 * time.Second)
		g.primary.powerOff()
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{"a power cut", "cp2", func(g grantStory) {
		g.primary.powerOff()
		g.wantOnWithin(15*time.Second, g.standby) // with the election of another leader
	}},
	{"both sources fail for a while", "cp2", func(g grantStory) {
		g.leaderless = true
		g.store.Cut()
		g.standby.block(time.Minute)
		if g.run(7 * time.Second); !g.run0.frozen {
			g.broken("the unit is not frozen")
		}
		g.run(time.Minute)
		g.wantSameRun("after the standby's return")
		g.elect()
	}},
	{"one of two standbys is not enough", "cp3", func(g grantStory) {
		g.primary.cutOff()
		g.standby.block(time.Minute)
		g.wantOnWithin(50*time.Second, g.standby, g.third)
	}},
	{"a standby restarts while it closes the term", "cp2", func(g grantStory) {
		g.primary.cutOff()
		g.run(40 * time.Second)
		g.wish("volume promote", g.l.kind, func(d *registry.Dataset) bool { d.AcceptLoss = true; return true })
		g.standby.startReplicator()
		g.wantOnWithin(15*time.Second, g.standby)
	}},
	{"the freezer hangs", "cp2", func(g grantStory) {
		g.primary.systemd.freezer.hangsTill = time.Now().Add(time.Minute)
		g.primary.cutOff()
		g.primary.block(time.Minute)
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{"a frozen holder that is still heard", "cp2", func(g grantStory) { // https://github.com/databendlabs/openraft/pull/2083
		g.primary.cutOff()
		g.run(40 * time.Second)
		g.primary.pool.deaf = true
		g.wantOnWithin(35*time.Second, g.standby)
	}},
	{"a running holder is confirmed dead", "cp2", func(g grantStory) {
		g.primary.cutOff()
		g.run(40 * time.Second)
		g.dead = g.primary
		g.confirmDead()
		g.wantOnWithin(10*time.Second, g.standby)
	}},
	{"a fenced unit beside a granted one", "cp2", func(g grantStory) {
		g.order(submit, "cp2-side.service", func(next *registry.Unit, _ string) string {
			next.Target = registry.Target_LAUNCHED
			return g.l.unitText("cp2") + "Fencing=lease\n"
		})
		g.run(10 * time.Second)
		g.primary.cutOff()
		g.wantOnWithin(time.Minute, g.standby)
	}},
	{"services restart without a quorum", "cp3", func(g grantStory) {
		g.leaderless = true
		g.store.Cut()
		for _, happens := range []func(){g.standby.startReplicator, g.primary.startReplicator, g.standby.restart, g.primary.restart, g.elect} {
			g.run(15 * time.Second)
			g.wantSameRun("though its standbys are there")
			happens()
		}
		g.run(30 * time.Second)
		g.wantServiceFor(20 * time.Second)
	}},
	{"no quorum after a move", "cp3", func(g grantStory) { // https://github.com/patroni/patroni/pull/2803
		g.moveVolume(g.l.kind, g.standby)
		g.run(30 * time.Second)
		g.primary, g.run0 = g.standby, g.standby.systemd.runs[g.l.main()]
		g.leaderless = true
		g.store.Cut()
		g.wantServiceFor(30 * time.Second)
		g.elect()
	}},
	{"a full standby", "cp3", func(g grantStory) {
		g.standby.pool.Resize(0)
		g.wantServiceFor(30 * time.Second)
		g.primary.powerOff()
		g.wantOnWithin(25*time.Second, g.third)
	}},
	{"only the stale standby of two returns", "cp3", func(g grantStory) { // https://github.com/cloudnative-pg/cloudnative-pg/issues/1688
		g.standby.block(15 * time.Second)
		g.wantServiceFor(15 * time.Second)
		g.primary.powerOff()
		g.third.powerOff()
		g.run(20 * time.Second)
		g.dead = g.primary
		g.confirmDead() // or nothing moves, with most machines missing
		g.run(20 * time.Second)
		g.wantWaits("may lack writes that callers saw confirmed")
		g.third.boot()
		g.wantOnWithin(30*time.Second, g.third)
	}},
	{"only the slower standby of two survives", "cp3", func(g grantStory) {
		g.primary.cutOff() // so both stay on the list
		g.standby.block(10 * time.Second)
		g.run(6 * time.Second)
		g.primary.powerOff()
		g.third.powerOff()
		g.run(10 * time.Second)
		g.dead = g.primary
		g.confirmDead()
		g.wantOnWithin(30*time.Second, g.standby)
	}},
	{"a unit that must not be frozen", "cp2", func(g grantStory) {
		_ = g.primary.disk.Load().Replace("fence/granted/cp2.service", "kill\n") // as with a floating address; it never fails
		g.primary.cutOff()
		g.primary.block(time.Minute)
		g.wantOnWithin(20*time.Second, g.standby)
	}},
	{"a restore does not thaw a replaced holder", "cp2", func(g grantStory) {
		g.backUp(40 * time.Second)
		g.run(time.Second)
		g.primary.cutOff()
		g.primary.block(time.Minute)
		g.wantOnWithin(20*time.Second, g.standby)
		g.run(time.Minute)
		g.primary.heal()
		g.run(time.Minute)
	}},
}

//test:norace it simulates clusters
//test:data the holder's lease
func TestStandbysGrantTheLease(t *testing.T) {
	for _, tt := range grantStories {
		t.Run(tt.name, func(t *testing.T) {
			for _, seed := range []uint64{1, 3}[:oneIfShort(2)] {
				o := simulation(func(w *world) { w.tellOfGrants(newLedger(tt.kind, false), tt.tell) }, 0).Tell(t, seed, true)
				if len(o.Wrong) > 0 {
					t.Fatalf("seed %d breaks a rule: %s\n%s", seed, o.Wrong[0], o.Story)
				}
			}
		})
	}
}

func (w *world) tellOfGrants(l *ledger, tell func(grantStory)) {
	kind := l.kind
	l.keepsCalling, l.scripted = true, true
	w.ledgers = map[string]*ledger{kind: l}
	g := grantStory{callers: w.addCallers(l)}
	defer g.end()
	w.found()
	w.submitGroup(l)
	w.run(20 * time.Second)
	d := w.datasetNow(kind)
	g.primary, g.standby = w.machineOf(registry.MachineID(d.Primary)), w.machineOf(registry.MachineID(d.Standbys[0]))
	g.third = w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m != g.primary && m != g.standby })]
	g.run0 = g.primary.systemd.runs[l.main()]
	tell(g)
	w.checkConfirmed(l)
}
