package volumeoperations

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/task/runner"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/volume/operation"
	"github.com/clusterd/clusterd/registry/volume/operationstore"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	db = "db.service"
	id = "op-1"
)

// world is the real controller on two control machines, with a model of the engine, and of the
// machines a and b. One unit has the volumes rows and wal, at first on a.
type world struct {
	*testing.T
	scenario
	ctx     context.Context
	store   *mem.Store
	cache   *registry.Cache
	running sync.WaitGroup
	writer  *control.Writer

	mu       sync.Mutex
	random   *rand.Rand
	steps    int
	faults   map[int]fault // by step
	machines map[string]*machine
	stop     map[string]func() // the controllers, and the client
	writes   int               // that the unit has made
	version  string            // the data that the unit's text expects
	refuses  bool              // the next task fails
	stopped  bool              // by a person
	restored bool              // the registry
}

type machine struct {
	off, locked, reverted bool
	volumes               map[string]content
}

type content struct {
	origin string // "old", or "new" from a restore or an import
	writes int
}

func (w *world) check(err error) {
	if err != nil && w.ctx.Err() == nil {
		w.Error(err)
	}
}

func (w *world) Cached() *status.Snapshot {
	health := status.Health{Seen: func(_ registry.MachineID, living bool, _ registry.Revision) status.Presence {
		return status.Presence{Living: living, Missing: time.Now().Add(-time.Hour)}
	}}
	return status.New(w.cache.View(), nil, health, time.Now())
}

func (w *world) Fresh(ctx context.Context) (*status.Snapshot, error) {
	err := w.cache.Fresh(ctx)
	return w.Cached(), err
}

func (w *world) Recent(ctx context.Context) (*status.Snapshot, error) { return w.Fresh(ctx) }

// get reads past the copy. It returns nil for a missing record.
func get[T any, P registry.MessageOf[T]](w *world, key string) P {
	found, _ := w.store.Range(context.Background(), registry.Single(key))
	if len(found.Records) == 0 {
		return nil
	}
	value, err := registry.Decode[T, P](found.Records[0])
	w.check(err)
	return value
}

func (w *world) put(key string, m registry.Message) {
	found, _ := w.store.Range(context.Background(), registry.Single(key))
	if value := registry.Encode(m); len(found.Records) == 0 || !bytes.Equal(found.Records[0].Value, value) {
		_, err := w.store.Commit(w.ctx, nil, []registry.Op{{Key: key, Value: value}})
		w.check(err)
	}
}

func (w *world) remove(key string) {
	_, err := w.store.Commit(w.ctx, nil, []registry.Op{{Delete: registry.Single(key)}})
	w.check(err)
}

func (w *world) operation() *registry.Operation {
	return get[registry.Operation](w, registry.OperationKey(id))
}

func (w *world) locked(do func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	do()
}

// step is a moment at which a fault may strike, followed by a random delay.
func (w *world) step(ctx context.Context) {
	var delay time.Duration
	w.locked(func() {
		w.steps++
		if f, due := w.faults[w.steps]; due {
			w.Logf("step %d: %s", w.steps, f.name)
			f.strike(w)
		}
		delay = time.Duration(w.random.Int64N(int64(400 * time.Millisecond)))
	})
	backoff.Sleep(ctx, delay)
}

func (w *world) commit(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (at registry.Revision, err error) {
	w.step(ctx)
	w.locked(func() { at, err = w.store.Commit(ctx, preconditions, ops) })
	return at, err
}

func (w *world) spawn(name string, run func(context.Context)) {
	ctx, cancel := context.WithCancel(w.ctx)
	w.stop[name] = cancel
	w.running.Go(func() { run(ctx) })
}

func (w *world) startController(name string) {
	e := &control.Env{Machine: registry.MachineID(name), Now: time.Now, Log: slog.New(slog.DiscardHandler), Registry: w, Cache: w.cache}
	w.spawn(name, Controller{Runner: runner.Runner{Env: e, Writer: w.writer}, Do: w.do}.Run)
}

func newWorld(t *testing.T, s scenario, seed uint64, faults map[int]fault) *world {
	w := &world{T: t, scenario: s, ctx: t.Context(), store: mem.New(mem.Options{}), random: rand.New(rand.NewPCG(seed, 0)), faults: faults, version: "old",
		stop:     map[string]func(){"client": func() {}},
		machines: map[string]*machine{"a": {volumes: map[string]content{"rows": {origin: "old"}, "wal": {origin: "old"}}}, "b": {volumes: map[string]content{}}}}
	t.Cleanup(w.running.Wait)
	w.cache = registry.NewCache(w.store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	w.writer = control.NewWriter(&control.Env{Registry: w}, w.store, w.commit)
	w.put(registry.ClusterKey, &registry.Cluster{Id: "c", Epoch: 1})
	w.put(registry.LeaderKey, &registry.Leader{Machine: "c1"})
	w.put(registry.UnitKey(db), &registry.Unit{Target: registry.Target_LAUNCHED, Generation: 1, Set: "shop"})
	for name := range w.machines {
		w.put(registry.MachineKey(registry.MachineID(name)), &registry.Machine{Hostname: name})
		w.put(registry.AliveKey(registry.MachineID(name)), &registry.Alive{})
	}
	if s.replicated { // one dataset each, as before a merge
		w.machines["b"].volumes = maps.Clone(w.machines["a"].volumes)
		for name := range w.machines["a"].volumes {
			w.put(registry.DatasetKey(name), &registry.Dataset{Volumes: []string{name}, Primary: "a", Standbys: []string{"b"}, Term: &registry.Term{Count: 1}})
		}
	}
	w.round()
	w.spawn("copy", func(ctx context.Context) { _ = w.cache.Run(ctx) })
	w.startController("c1")
	w.startController("c2")
	return w
}

// do is a task on a machine. Its effect may come although the caller has gone.
func (w *world) do(ctx context.Context, o *registry.Operation, t operation.Task, _ func(operation.Result)) (r operation.Result) {
	if t.Verb == operation.BeginRelease {
		return operation.Result{Err: w.beginRelease(ctx, t)}
	}
	w.step(ctx)
	w.locked(func() { r = w.apply(o, t) })
	w.step(ctx)
	return r
}

func (w *world) apply(o *registry.Operation, t operation.Task) (r operation.Result) {
	m, volume := w.machines[t.Machine], o.Parts[t.Part].Volumes[0]
	switch {
	case m.off, t.Verb == operation.CopyVolume && w.machines["a"].off:
		return operation.Result{Err: api.NoAnswer("no answer")}
	case w.refuses:
		w.refuses = false
		return operation.Result{Err: errors.New("the disk is full")}
	}
	switch t.Verb {
	case operation.LockVolumes:
		m.locked = true
	case operation.CopyVolume:
		m.volumes[volume] = w.machines["a"].volumes[volume]
	case operation.DiscardCopy:
		if m.locked {
			delete(m.volumes, volume)
		}
	case operation.RestoreVolumes, operation.FeedArchive:
		if !m.locked || m.reverted {
			return operation.Result{Err: errors.New("it is not locked")}
		}
		m.volumes[volume], r.Kept = content{origin: "new"}, "before"
	case operation.RevertVolumes:
		m.volumes[volume], m.reverted, r.Kept = content{origin: "old"}, true, "before"
	}
	return r
}

func (w *world) beginRelease(ctx context.Context, t operation.Task) error {
	return operationstore.Update(ctx, w.writer, func(p *status.Snapshot) (operation.Step, error) {
		if operation.Plan(p, volumestatus.Operation(p.View, id), operation.Elapsed{}).Task != t {
			return operation.Step{}, operationstore.ErrOutdated
		}
		step := operation.Record(p, volumestatus.Operation(p.View, id), t, operation.Result{Released: []byte("{}")})
		set := &registry.Set{Releases: []*registry.Release{{Id: id, Phase: registry.ReleasePhase_RELEASE_FORWARD}}}
		step.Ops = append(step.Ops, registry.Op{Key: registry.SetKey("shop"), Value: registry.Encode(set)})
		return step, nil
	})
}

// feed is the client of an import, with the control machine that it talks to.
func (w *world) feed(ctx context.Context) {
	for w.operation().Phase < operation.Act {
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return
		}
	}
	task := operation.Task{Verb: operation.FeedArchive, Machine: "a"}
	acts := func(_ *status.Snapshot, o *registry.Operation) bool { return o.Phase == operation.Act }
	if operationstore.Record(ctx, w.writer, id, task, operation.Result{UnderWay: true}, acts) == nil {
		_ = operationstore.Record(ctx, w.writer, id, task, w.do(ctx, w.operation(), task, nil), acts)
	}
}

// round is one pass of the engine and the agents. The lock is held.
func (w *world) round() {
	for name, m := range w.machines {
		m.locked = m.locked && (m.off || get[registry.Operation](w, registry.VolumeLocksOf(registry.MachineID(name))+id) != nil)
	}
	if w.replicated {
		w.replicate("rows")
		w.replicate("wal")
	}
	w.release()
	home, u := w.home("rows"), get[registry.Unit](w, registry.UnitKey(db))
	for name, m := range w.machines {
		assigned, observed := registry.AssignmentKey(registry.MachineID(name), db), registry.ObservedKey(registry.MachineID(name), db)
		if name != home || home != w.home("wal") || m.off {
			w.remove(assigned)
			w.remove(observed)
			continue
		}
		ran := get[registry.Observed](w, observed).GetActive() == "active"
		if ran && w.random.IntN(2) == 0 { // it is slow to stop
			w.run(m)
			continue
		}
		if u.Target == registry.Target_LAUNCHED && get[registry.Operation](w, registry.VolumeLocksOf(registry.MachineID(name))+id).GetSwitched() {
			m.locked = false
		}
		state := &registry.Observed{Load: "loaded", Active: "inactive", Generation: u.Generation}
		switch {
		case u.Target == registry.Target_LAUNCHED && (ran || !m.locked):
			state.Active = "active"
			w.run(m)
		case !m.locked: // a unit with Wants= tries all the time
			w.run(m)
		}
		w.put(assigned, &registry.Assignment{Target: u.Target, Generation: u.Generation})
		w.put(observed, state)
	}
}

// run lets the unit check its data, and write.
func (w *world) run(m *machine) {
	rows, wal := m.volumes["rows"], m.volumes["wal"]
	switch {
	case w.restored:
	case w.kind != operation.Import && rows.origin != wal.origin:
		w.Errorf("the unit runs with rows %v and wal %v", rows, wal)
	case w.backTo != 0 && rows.origin != w.version:
		w.Errorf("the unit expects %s data, and runs with %v", w.version, rows)
	case w.kind == operation.Move && (rows.writes != w.writes || wal.writes != w.writes):
		w.Errorf("the unit has made %d writes, and finds %v and %v", w.writes, rows, wal)
	}
	w.writes++
	m.volumes["rows"], m.volumes["wal"] = content{rows.origin, w.writes}, content{wal.origin, w.writes}
}

// home is where placement sees a volume. Of two plain copies it takes the one that was made last.
func (w *world) home(volume string) string {
	if d := get[registry.Dataset](w, registry.DatasetKey(volume)); d != nil {
		return d.Primary
	}
	for _, name := range []string{"b", "a"} {
		spare := slices.ContainsFunc(w.operation().GetSpares(), func(s *registry.SpareReplica) bool { return s.Machine == name && s.Volume == volume })
		if _, has := w.machines[name].volumes[volume]; has && !spare {
			return name
		}
	}
	w.Errorf("no machine has %s", volume)
	return ""
}

// replicate sends only for a barrier or a hand-over, so a failover loses all that it may.
func (w *world) replicate(volume string) {
	d := get[registry.Dataset](w, registry.DatasetKey(volume))
	primary, standby := w.machines[d.Primary], w.machines[d.Standbys[0]]
	promote := func() {
		d.Primary, d.Standbys, d.Phase, d.Term.Count = d.Standbys[0], []string{d.Primary}, 0, d.Term.Count+1
	}
	switch {
	case primary.off && !standby.off:
		promote()
	case primary.off || w.random.IntN(2) == 0:
	case d.MoveTo == d.Primary:
		d.MoveTo, d.Phase = "", 0
	case d.MoveTo != "" && standby.off:
		d.MoveTo, d.Phase, d.Declined = "", 0, "it does not answer"
	case d.MoveTo != "" && d.Phase == 0:
		d.Phase = registry.DatasetPhase_DATASET_HANDING_OVER
	case d.MoveTo != "":
		standby.volumes[volume], d.MoveTo = primary.volumes[volume], ""
		promote()
	case d.BarrierPassed < d.BarrierAsked:
		standby.volumes[volume], d.BarrierPassed = primary.volumes[volume], d.BarrierAsked
	}
	w.put(registry.DatasetKey(volume), d)
	w.put(registry.ReplicaReportsOf(registry.MachineID(d.Primary))+volume, &registry.DatasetReplica{Term: d.Term})
}

func (w *world) release() {
	set := get[registry.Set](w, registry.SetKey("shop"))
	if set == nil || set.Releases[0].Phase != registry.ReleasePhase_RELEASE_FORWARD || w.random.IntN(3) > 0 {
		return
	}
	u := get[registry.Unit](w, registry.UnitKey(db))
	u.Generation++
	if set.Releases[0].Phase = registry.ReleasePhase_RELEASE_ROLLED_BACK; !w.releaseFails {
		set.Releases[0].Phase, w.version = registry.ReleasePhase_RELEASE_GOOD, "new"
		if !w.stopped {
			u.Target = registry.Target_LAUNCHED
		}
	}
	w.put(registry.UnitKey(db), u)
	w.put(registry.SetKey("shop"), set)
}

// until runs the cluster until something holds, and for some rounds more.
func (w *world) until(what string, holds func() bool) {
	w.Helper()
	for rounds, more := 0, 12; more > 0 && !w.Failed(); rounds++ {
		if rounds > 2000 {
			w.Fatalf("never: %s\n%v", what, w.operation())
		}
		backoff.Sleep(w.ctx, 250*time.Millisecond)
		w.locked(func() {
			if w.round(); holds() {
				more--
			}
		})
	}
}
