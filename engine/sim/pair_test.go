package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/agent/hook/recovery"
	"github.com/clusterd/clusterd/registry"
)

// In these stories the primary is the only control machine, and the standby has the copy of the registry.
var pairStories = map[string]func(grantStory){
	"the volume returns after a drain": func(g grantStory) {
		g.settings("drain", g.primary, &registry.Settings{Version: registry.RecordVersion, Cordon: true, Drain: true})
		g.wantOnWithin(time.Minute, g.standby)
		g.settings("restore", g.primary, &registry.Settings{Version: registry.RecordVersion})
		g.wantOnWithin(2*time.Minute, g.primary)
	},
	"an operator's move stands": func(g grantStory) {
		g.moveVolume(g.l.kind, g.standby)
		g.wantOnWithin(time.Minute, g.standby)
		g.wantNotOnFor(2*time.Minute, g.primary)
	},
	"the first machine waits for the second": func(g grantStory) {
		g.bootFirstAlone()
		g.standby.boot()
		g.wantOnWithin(time.Minute, g.primary)
	},
	"or for an operator": func(g grantStory) {
		g.bootFirstAlone()
		g.dead = g.standby
		g.confirmDead()
		g.wantOnWithin(time.Minute, g.primary)
	},
}

func (g grantStory) wantNotOnFor(d time.Duration, m *machine) {
	for end := time.Now().Add(d); time.Now().Before(end); g.run(time.Second) {
		if len(m.mountsOf(g.l.kind)) > 0 {
			g.broken("the unit runs on %s unasked", m.name)
			return
		}
	}
}

// bootFirstAlone leaves the first machine in doubt whether the cluster was recovered on the second.
func (g grantStory) bootFirstAlone() {
	g.primary.powerOff()
	g.standby.powerOff()
	g.run(time.Minute)
	g.primary.boot()
	g.wantNotOnFor(2*time.Minute, g.primary)
}

//test:norace it simulates clusters
//test:data the holder's lease
func TestTwoMachinesKeepTheVolumeOnTheFirst(t *testing.T) {
	for name, tell := range pairStories {
		t.Run(name, func(t *testing.T) {
			o := simulation(func(w *world) { w.tellOfPair(tell) }, 0).Tell(t, 1, true)
			if len(o.Wrong) > 0 {
				t.Fatalf("seed 1 breaks a rule: %s\n%s", o.Wrong[0], o.Story)
			}
		})
	}
}

func (w *world) tellOfPair(tell func(grantStory)) {
	l := newLedger("cp2", false)
	l.always = true
	l.keepsCalling = true
	l.scripted = true
	w.ledgers = map[string]*ledger{l.kind: l}
	w.isPair = true
	g := grantStory{callers: w.addCallers(l)}
	defer g.end()
	w.found()
	g.primary = w.machines[0]
	g.standby = w.machines[1]
	g.primary.enlist()
	w.write(func() {}, func() []registry.Op {
		learner := &registry.Learner{Machine: string(g.standby.id)}
		return []registry.Op{{Key: registry.LearnerKey, Value: registry.Encode(learner)}}
	})
	w.run(time.Second)
	w.submitGroup(l)
	w.run(20 * time.Second)
	g.wantOnWithin(0, g.primary)
	tell(g)
	w.checkConfirmed(l)
}

// markIfFirstOfPair does what clusterd does after a boot.
func (m *machine) markIfFirstOfPair() {
	if !m.isPair || !m.control {
		return
	}
	if err := recovery.Mark(m.dir); err != nil {
		panic(err)
	}
}

// recoveryHook hears no gossip, so it goes by the second machine's lease.
func recoveryHook(env hook.Env) hook.Hook {
	unheard := func(registry.MachineID) string { return "" }
	return recovery.New(env, recovery.Config{OrdinaryBoot: unheard, OldLeaseMax: 2 * machineLease})
}
