package volumeoperations

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

type scenario struct {
	name         string
	kind         registry.OperationKind
	replicated   bool
	backTo       uint64
	releaseFails bool
}

func scenarios() []scenario {
	return []scenario{
		{name: "move", kind: operation.Move},
		{name: "hand-over", kind: operation.HandOver, replicated: true},
		{name: "import", kind: operation.Import},
		{name: "replicated import", kind: operation.Import, replicated: true},
		{name: "restore", kind: operation.Restore, replicated: true},
		{name: "restore of backups", kind: operation.RestoreBackup, replicated: true},
		{name: "rollback", kind: operation.Restore, replicated: true, backTo: 1},
		{name: "failing rollback", kind: operation.Restore, replicated: true, backTo: 1, releaseFails: true},
	}
}

func (s scenario) record() *registry.Operation {
	o := &registry.Operation{Id: id, Kind: s.kind, AcceptedBy: "c1", TimeoutMs: 60_000, Stop: []string{db}, Set: "shop", BackTo: s.backTo,
		Parts: []*registry.OperationPart{{Volumes: []string{"rows"}, Machine: "a"}, {Volumes: []string{"wal"}, Machine: "a"}}}
	switch s.kind {
	case operation.Move:
		o.To, o.Follow = "b", o.Stop
	case operation.HandOver:
		o.To, o.Stop = "b", nil
	case operation.Import:
		if o.Parts = o.Parts[:1]; s.replicated {
			o.Parts[0].Term = 1
		}
	}
	return o
}

// fault strikes with the world's lock held.
type fault struct {
	name     string
	harmless bool // the operation must still succeed
	strike   func(*world)
}

func faults() []fault {
	return []fault{
		{"the leader dies", true, func(w *world) {
			former := w.changeLeader()
			w.stop[former]()
			w.startController(former)
		}},
		{"the leader is deposed", true, func(w *world) { w.changeLeader() }},
		{"the client dies", false, func(w *world) { w.stop["client"]() }},
		{"the target dies", false, func(w *world) { w.turnOff("b") }},
		{"the source dies", false, func(w *world) { w.turnOff("a") }},
		{"a task fails", false, func(w *world) { w.refuses = true }},
		{"somebody cancels", false, func(w *world) {
			w.running.Go(func() {
				_ = operationstore.Update(w.ctx, w.writer, func(p *status.Snapshot) (operation.Step, error) { // it may be too late
					return operation.Cancel(p, volumestatus.Operation(p.View, id), "eve", false)
				})
			})
		}},
		{"somebody stops the unit", true, func(w *world) {
			u := get[registry.Unit](w, registry.UnitKey(db))
			u.Target, u.Generation, u.StoppedFor, w.stopped = registry.Target_LOADED, u.Generation+1, "", true
			w.put(registry.UnitKey(db), u)
		}},
	}
}

func (w *world) changeLeader() (former string) {
	former = get[registry.Leader](w, registry.LeaderKey).Machine
	w.put(registry.LeaderKey, &registry.Leader{Machine: map[string]string{"c1": "c2", "c2": "c1"}[former]})
	return former
}

// turnOff leaves one machine on. The lease ends a while later.
func (w *world) turnOff(name string) {
	if w.machines["a"].off || w.machines["b"].off {
		return
	}
	w.machines[name].off = true
	w.running.Go(func() {
		backoff.Sleep(w.ctx, 2*time.Second)
		w.remove(registry.AliveKey(registry.MachineID(name)))
	})
}

func (w *world) begin() {
	p, err := w.Fresh(w.ctx)
	w.check(err)
	step, err := operation.Begin(p, w.record())
	w.check(err)
	w.locked(func() {
		_, err = w.store.Commit(w.ctx, step.Preconditions, step.Ops)
		if w.check(err); w.kind == operation.Import {
			w.spawn("client", w.feed)
		}
	})
}

func (w *world) unitIsAsWanted() bool {
	runs := get[registry.Observed](w, registry.ObservedKey(registry.MachineID(w.home("rows")), db)).GetActive() == "active"
	u := get[registry.Unit](w, registry.UnitKey(db))
	return runs != w.stopped && (u.Target == registry.Target_LOADED) == w.stopped && u.StoppedFor == ""
}

// play runs an operation to its end, and returns the number of its steps.
func play(t *testing.T, s scenario, seed uint64, faults map[int]fault) (steps int) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, s, seed, faults)
		w.begin()
		w.until("it ends, and the unit runs unless its only copy is lost", func() bool {
			return w.operation().Ended() && (w.unitIsAsWanted() || w.machines[w.home("rows")].off)
		})
		w.locked(func() {
			steps, w.faults = w.steps, nil
			for name, m := range w.machines {
				m.off = false
				w.put(registry.AliveKey(registry.MachineID(name)), &registry.Alive{})
			}
		})
		w.until("nothing is left of it", func() bool {
			return operation.AtRest(w.operation()) && w.unitIsAsWanted() && !w.machines["a"].locked && !w.machines["b"].locked
		})
		w.locked(func() { w.checkResult(faults) })
	})
	return steps
}

func (w *world) checkResult(faults map[int]fault) {
	o, mayFail := w.operation(), w.releaseFails
	for _, f := range faults {
		mayFail = mayFail || !f.harmless
	}
	failed := o.Failure != ""
	if failed && !mayFail || !failed && w.releaseFails {
		w.Errorf("its failure is %q", o.Failure)
	}
	a, b := w.machines["a"].volumes, w.machines["b"].volumes
	var right bool
	switch origin := map[bool]string{true: "old", false: "new"}[failed]; {
	case w.kind == operation.Move && failed:
		right = len(a) == 2 && len(b) == 0
	case w.kind == operation.Move:
		right = len(a) == 0 && len(b) == 2
	case w.kind == operation.HandOver:
		right = w.home("rows") == w.home("wal") && (mayFail || w.home("rows") == "b")
	case w.kind == operation.Import && failed: // its message admits either content
		right = true
	default: // also on the standby
		right = a["rows"].origin == origin && (!w.replicated || b["rows"].origin == origin)
	}
	if !right {
		w.Errorf("a has %v, and b %v, after %v", a, b, o)
	}
}

func TestFaultAtEveryStep(t *testing.T) {
	for _, s := range scenarios() {
		steps := play(t, s, 0, nil)
		for _, f := range faults() {
			for at := 1; at <= steps && !t.Failed(); at++ {
				t.Run(fmt.Sprintf("%s/%s/%d", s.name, f.name, at), func(t *testing.T) { play(t, s, uint64(at), map[int]fault{at: f}) })
			}
		}
	}
}

func TestSeveralFaults(t *testing.T) {
	for seed := uint64(0); seed < 500 && !t.Failed(); seed++ {
		random, due := rand.New(rand.NewPCG(seed, 1)), map[int]fault{}
		for range 4 {
			due[1+random.IntN(35)] = faults()[random.IntN(len(faults()))]
		}
		s := scenarios()[random.IntN(len(scenarios()))]
		t.Run(fmt.Sprint(s.name, " ", seed), func(t *testing.T) { play(t, s, seed, due) })
	}
}

// The record in a backup may be of any step, and the machines have gone on since.
func TestRestoredRegistryReplaysNothing(t *testing.T) {
	for _, s := range scenarios() {
		for at := range play(t, s, 0, nil) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, s, 0, map[int]fault{at + 1: {name: "backup", strike: func(w *world) {
					w.stop["c1"]()
					w.stop["client"]()
					w.restored = true
				}}})
				w.begin()
				w.until("the backup is taken", func() bool { return w.restored || w.operation().Ended() })
				var before string
				data := func() string {
					a, b := w.machines["a"].volumes, w.machines["b"].volumes
					return fmt.Sprint(len(a), len(b), a["rows"].origin, a["wal"].origin)
				}
				w.locked(func() {
					before = data()
					w.put(registry.ClusterKey, &registry.Cluster{Id: "c", Epoch: 2})
					w.changeLeader()
				})
				w.until("it is given up", func() bool {
					launched := get[registry.Unit](w, registry.UnitKey(db)).Target == registry.Target_LAUNCHED
					return operation.AtRest(w.operation()) && launched && !w.machines["a"].locked
				})
				w.locked(func() {
					if data() != before {
						t.Errorf("%s, step %d: the data was %s, and is %s", s.name, at+1, before, data())
					}
				})
			})
		}
	}
}

func TestAcceptingMachineStandsInWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, scenarios()[0], 0, nil)
		w.put(registry.LeaderKey, &registry.Leader{})
		w.begin()
		w.until("the unit runs on b", func() bool { return w.operation().Ended() && w.unitIsAsWanted() && w.home("rows") == "b" })
	})
}
