package operation

import (
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// bench is a registry with the machines a and b, in which nothing happens by itself.
type bench struct {
	*testing.T
	store *mem.Store
	cache *registry.Cache
}

func newBench(t *testing.T) bench {
	b := bench{T: t, store: mem.New(mem.Options{})}
	b.cache = registry.NewCache(b.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	ended := make(chan error)
	go func() { ended <- b.cache.Run(t.Context()) }()
	t.Cleanup(func() { <-ended })
	for _, m := range []registry.MachineID{"a", "b"} {
		b.put(registry.MachineKey(m), &registry.Machine{Hostname: string(m)})
		b.put(registry.AliveKey(m), &registry.Alive{})
	}
	b.put(registry.UnitKey("db.service"), &registry.Unit{Target: registry.Target_LAUNCHED, Generation: 1})
	return b
}

func (b bench) commit(s Step, err error) {
	b.Helper()
	if err == nil && len(s.Ops) > 0 {
		_, err = b.store.Commit(b.Context(), s.Preconditions, s.Ops)
	}
	if err != nil {
		b.Fatal(err)
	}
}

func (b bench) put(key string, m registry.Message) {
	b.commit(Step{Ops: []registry.Op{{Key: key, Value: registry.Encode(m)}}}, nil)
}

func (b bench) remove(key string) {
	b.commit(Step{Ops: []registry.Op{{Delete: registry.Single(key)}}}, nil)
}

func (b bench) now() *status.Snapshot {
	b.commit(Step{}, b.cache.Fresh(b.Context()))
	return status.New(b.cache.View(), nil, status.Health{}, time.Now())
}

func (b bench) db() *registry.Unit {
	return registry.Lookup[registry.Unit](b.now().View, registry.UnitKey("db.service"))
}

// dbIs has the unit on one machine, which has carried out its last change.
func (b bench) dbIs(m registry.MachineID, active string) {
	b.commit(Step{Ops: []registry.Op{{Delete: registry.Prefix(registry.AssignmentsPrefix)}, {Delete: registry.Prefix(registry.ObservedPrefix)}}}, nil)
	b.put(registry.AssignmentKey(m, "db.service"), &registry.Assignment{Target: b.db().Target, Generation: b.db().Generation})
	b.put(registry.ObservedKey(m, "db.service"), &registry.Observed{Active: active, Generation: b.db().Generation})
}

// waitsIn lets all tasks succeed, until the operation waits. The time has passed before the first step.
func (b bench) waitsIn(phase registry.OperationPhase, after time.Duration) *registry.Operation {
	b.Helper()
	for range 100 {
		p := b.now()
		o := volumestatus.Operation(p.View, "op-1")
		step := Plan(p, o, Elapsed{after, after})
		if after = 0; step.Task.Verb != "" {
			step = Record(p, o, step.Task, Result{Kept: "before"})
		}
		if b.commit(step, nil); len(step.Ops) == 0 && o.Phase == phase {
			return o
		}
	}
	b.Fatalf("want it to wait in %v: %v", phase, volumestatus.Operation(b.now().View, "op-1"))
	return nil
}

func ofRows(kind registry.OperationKind) *registry.Operation {
	o := &registry.Operation{Id: "op-1", Kind: kind, TimeoutMs: 60_000, Stop: []string{"db.service"}, Parts: []*registry.OperationPart{{Volumes: []string{"rows"}, Machine: "a"}}}
	if kind == Move {
		o.To, o.Follow = "b", o.Stop
	}
	return o
}

func TestMoreUnitsThanOneTransactionTakes(t *testing.T) {
	b, o := newBench(t), ofRows(Import)
	for i := range 2 * registry.OpsMin {
		o.Stop = append(o.Stop, fmt.Sprintf("web@%d.service", i))
		b.put(registry.UnitKey(unit.Name(o.Stop[i+1])), &registry.Unit{Target: registry.Target_LAUNCHED})
	}
	b.commit(Begin(b.now(), o))
	b.waitsIn(Act, 0)
	b.remove(registry.UnitKey("db.service"))
	if o = b.waitsIn(Ended, time.Hour); len(o.Started) != 2*registry.OpsMin || b.db() != nil {
		t.Errorf("%d were started, and the destroyed one is %v", len(o.Started), b.db())
	}
}

func TestUnitThatIsPulledInIsStoppedAgain(t *testing.T) {
	b := newBench(t)
	b.dbIs("a", "active")
	b.commit(Begin(b.now(), ofRows(Import)))
	b.waitsIn(Stop, 0)
	b.dbIs("a", "active")
	if b.waitsIn(Stop, stopAgainAfter); b.db().Generation != 3 {
		t.Errorf("the unit is %v", b.db())
	}
	b.dbIs("a", "failed")
	b.waitsIn(Act, 0)
}

func TestMoveGoesBackIfItsUnitDoesNotFollow(t *testing.T) {
	b, o := newBench(t), ofRows(Move)
	o.Fresh = o.Stop
	b.commit(Begin(b.now(), o))
	if b.waitsIn(Act, 0); b.db().Wish.GetMachine() != "b" {
		t.Errorf("the unit is %v", b.db())
	}
	if o = b.waitsIn(Undo, time.Hour); b.db().Wish.GetMachine() != "a" || o.Exit != api.ExitTimeout || o.Spares[0].Machine != "b" {
		t.Errorf("the unit is %v, after %v", b.db(), o)
	}
	b.dbIs("a", "inactive")
	b.waitsIn(Start, 0)
}

func TestSourceOutlivesATargetThatDiesAtTheStart(t *testing.T) {
	b := newBench(t)
	b.put(registry.VolumeKey("a", "rows"), &registry.Volume{})
	b.commit(Begin(b.now(), ofRows(Move)))
	b.waitsIn(Act, 0)
	b.dbIs("b", "inactive")
	b.waitsIn(Start, 0)
	b.remove(registry.AliveKey("b"))
	if o := b.waitsIn(Ended, 0); AtRest(o) || len(volumestatus.VolumesOf(b.now()).List("rows")) > 0 ||
		CheckVolumeFree(b.now(), "rows", "a") == nil {
		t.Fatalf("the source is deleted, or counts: %v", o)
	}
	b.remove(registry.MachineKey("b"))
	step := Plan(b.now(), volumestatus.Operation(b.now().View, "op-1"), Elapsed{})
	if b.commit(step, nil); len(volumestatus.VolumesOf(b.now()).List("rows")) != 1 {
		t.Errorf("after the target's removal: %+v", step)
	}
}

func TestOnlyForceEndsAnUndoWithoutAPrimary(t *testing.T) {
	b := newBench(t)
	b.put(registry.DatasetKey("rows"), &registry.Dataset{Volumes: []string{"rows", "wal"}, Primary: "a", Standbys: []string{"b"}})
	b.commit(Begin(b.now(), ofRows(Restore)))
	if CheckVolumeFree(b.now(), "wal", "") == nil || CheckVolumeFree(b.now(), "other", "") != nil {
		t.Error("want exactly the volumes of its dataset to be busy")
	}
	o := b.waitsIn(Act, 0)
	b.remove(registry.AliveKey("a"))
	b.commit(Cancel(b.now(), o, "ada", true)) // the first cancellation always tries to undo
	b.commit(Cancel(b.now(), b.waitsIn(Undo, 0), "ada", false))
	b.commit(Cancel(b.now(), b.waitsIn(Undo, time.Hour), "ada", true))
	if _, err := Cancel(b.now(), b.waitsIn(Ended, 0), "ada", true); err == nil || b.db().Target != registry.Target_LAUNCHED {
		t.Errorf("after its end: %v, and the unit is %v", err, b.db())
	}
}

func TestEndedOperationsAreForgottenUnlessTheyHaveSpares(t *testing.T) {
	b := newBench(t)
	for i := range KeptMax + 5 {
		o := ofRows(Move)
		if o.Id, o.Phase, o.BegunUnixMs = fmt.Sprint("op-old", i), Ended, int64(i); i == 0 {
			o.Spares = []*registry.SpareReplica{{Machine: "c", Volume: "rows"}}
		}
		b.put(registry.OperationKey(o.Id), o)
	}
	b.commit(Begin(b.now(), ofRows(Move)))
	if all := volumestatus.Operations(b.now().View); len(all) != KeptMax+1 || all[0].Id != "op-old0" ||
		all[1].Id != "op-old6" {
		t.Errorf("got %v", all)
	}
}
