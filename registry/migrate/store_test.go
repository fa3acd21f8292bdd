package migrate

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/version"
)

var quiet = slog.New(slog.DiscardHandler)

// rig is a store with records in all old forms, and enough of them for several transactions.
type rig struct {
	*mem.Store
	t *testing.T
	// before runs ahead of each commit of a migration. Its error is the commit's.
	before func() error
}

const oldUnits = 2*registry.OpsMin + 10

func newRig(t *testing.T) *rig {
	r := &rig{Store: mem.New(mem.Options{}), t: t}
	r.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 1})
	for _, f := range allForms() {
		r.put(f.key, f.old)
	}
	for i := range oldUnits {
		r.put(fmt.Sprintf("units/web@%d.service", i), &registry.Unit{File: "f"})
	}
	r.put(registry.RemovedKey("m9"), &registry.Removed{Who: "ada"})
	return r
}

func (r *rig) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if r.before != nil {
		if err := r.before(); err != nil {
			return 0, err
		}
	}
	return r.Store.Commit(ctx, preconditions, ops)
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) put(key string, m registry.Message) {
	_, err := r.Store.Commit(r.t.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(m)}})
	r.must(err)
}

func (r *rig) raiseMinVersion(n version.Number) {
	r.put(registry.MinVersionKey, &registry.MinVersion{Release: uint32(n)})
}

func (r *rig) read(keys registry.Range) registry.Snapshot {
	found, err := r.Range(r.t.Context(), keys)
	r.must(err)
	return found
}

func (r *rig) revision() registry.Revision { return r.read(registry.Single(SchemaKey)).Revision }

func (r *rig) hasSchema() bool {
	found := r.read(registry.Single(SchemaKey)).Records
	return len(found) == 1 && string(found[0].Value) == strconv.Itoa(len(steps))
}

// countOld returns how many of some records a step would still change.
func countOld(records []registry.Record) (n int) {
	b := background{}
	for _, rec := range records {
		b[rec.Key] = rec
	}
	for _, rec := range records {
		n += len(convert(steps, rec, b))
	}
	return n
}

func (r *rig) old() int { return countOld(r.read(registry.Everything()).Records) }

func (r *rig) migrate() *Store {
	s := NewStore(r, "c1", quiet)
	r.must(s.Migrate(r.t.Context()))
	return s
}

// start does what a control machine does, and returns its copy.
func (r *rig) start() *registry.Cache {
	s := r.migrate()
	copied := registry.NewCache(s, []registry.Range{registry.Everything()}, quiet)
	go func() { _ = copied.Run(r.t.Context()) }()
	go s.Finish(r.t.Context(), copied)
	synctest.Wait()
	return copied
}

func (r *rig) wantPresentUnits(copied *registry.Cache) {
	r.t.Helper()
	synctest.Wait()
	n := 0
	for rec := range copied.View().Range(registry.Prefix("units/web@")) {
		if u, _ := registry.Decode[registry.Unit](rec); u.GetNumber() == 1 {
			n++
		}
	}
	if n != oldUnits {
		r.t.Errorf("the copy has %d units in the present form, want %d", n, oldUnits)
	}
}

func TestMigrationLogsItsCountAndThenWritesNothing(t *testing.T) {
	r := newRig(t)
	var log bytes.Buffer
	want := fmt.Sprintf(`msg="records migrated" count=%d`, r.old())
	s := NewStore(r, "c1", slog.New(slog.NewTextHandler(&log, nil)))
	r.must(s.Migrate(t.Context()))
	at := r.revision()
	r.must(s.Migrate(t.Context()))
	if r.old() != 0 || r.revision() != at || r.hasSchema() {
		t.Errorf("%d old records, revision %d after %d, schema %v", r.old(), r.revision(), at, r.hasSchema())
	}
	if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), want) {
		t.Errorf("got the log %q, want only %s", &log, want)
	}
}

func TestPowerCutAfterAnyCommit(t *testing.T) {
	wasCut := true
	for commits := 0; wasCut; commits++ {
		r := newRig(t)
		r.raiseMinVersion(version.Current)
		want := Records(r.read(registry.Everything()).Records)
		ctx, cut := context.WithCancel(t.Context())
		left := commits
		r.before = func() error {
			if left--; left < 0 {
				cut()
			}
			return ctx.Err()
		}
		wasCut = NewStore(r, "c1", quiet).Migrate(ctx) != nil
		cut()
		if r.hasSchema() == wasCut {
			t.Errorf("after %d commits: cut %v, schema %v", commits, wasCut, r.hasSchema())
		}
		r.before = nil
		r.migrate()
		for _, rec := range want {
			if got := r.read(registry.Single(rec.Key)).Records; len(got) != 1 || !bytes.Equal(got[0].Value, rec.Value) {
				t.Errorf("after %d commits: got %v, want %v", commits, got, rec)
			}
		}
		if !r.hasSchema() {
			t.Errorf("after %d commits: no schema", commits)
		}
	}
}

func TestMigrationsRunSideBySideAndKeepAChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		const key = "units/web@1.service"
		var once sync.Once
		r.before = func() error {
			once.Do(func() { r.put(key, &registry.Unit{File: "changed"}) })
			return nil
		}
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() { r.migrate() })
		}
		all.Wait()
		u, err := registry.Decode[registry.Unit](r.read(registry.Single(key)).Records[0])
		if err != nil || u.File != "changed" || r.old() != 0 {
			t.Errorf("got %v, %v, and %d old records", u, err, r.old())
		}
	})
}

func TestLargeRecordsAreBatchedBySize(t *testing.T) {
	large := write{op: registry.Op{Key: "k", Value: make([]byte, registry.BatchBytes*2/5)}}
	if _, ops := nextBatch([]write{large, large, large}, nil); len(ops) != 2 {
		t.Errorf("a transaction has %d records, want 2", len(ops))
	}
}

func TestCopyOfARemovalEndsWithItsLease(t *testing.T) {
	r := newRig(t)
	lease, err := r.Grant(t.Context(), 0, time.Hour)
	r.must(err)
	mark := registry.Op{Key: registry.RemovedKey("m9"), Value: registry.Encode(&registry.Removed{}), Lease: lease}
	_, err = r.Commit(t.Context(), nil, []registry.Op{mark})
	r.must(err)
	r.migrate()
	if got := r.read(registry.Single(registry.FormerKey("m9"))).Records; len(got) != 1 || got[0].Lease != lease {
		t.Errorf("got %v, want the lease %d", got, lease)
	}
}

func TestStepsRunAgainWhenTheMinVersionRisesAndThenNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.start()
		r.put("units/late.service", &registry.Unit{File: "f"})
		r.raiseMinVersion(version.Current)
		time.Sleep(2 * minVersionPause)
		if r.old() != 0 || !r.hasSchema() {
			t.Errorf("%d old records, schema %v", r.old(), r.hasSchema())
		}
		r.put("units/later.service", &registry.Unit{File: "f"})
		at := r.revision()
		r.start()
		time.Sleep(time.Hour)
		if r.revision() != at {
			t.Error("a start has not skipped the steps")
		}
	})
}

func TestMigrationWaitsForAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.Cut()
		time.AfterFunc(time.Minute, r.Heal)
		r.migrate()
		if r.old() != 0 {
			t.Errorf("%d old records", r.old())
		}
	})
}

func TestFullStoreIsReadInThePresentForm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		var hasSpace atomic.Bool
		r.before = func() error {
			if hasSpace.Load() {
				return nil
			}
			return registry.ErrFull
		}
		r.wantPresentUnits(r.start())
		hasSpace.Store(true)
		time.Sleep(2 * refusedPause)
		if r.old() != 0 {
			t.Errorf("%d old records once there is space", r.old())
		}
	})
}

func TestUnitsKeepTheRevisionsThatShowARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.raiseMinVersion(version.Current)
		r.put(registry.ClusterKey, &registry.Cluster{Id: "c1", Epoch: 2})
		restoredAt := r.revision()
		copied := r.start()
		for _, prefix := range []string{registry.UnitsPrefix, registry.MachinesPrefix, registry.ClusterKey} {
			for _, rec := range r.read(registry.Prefix(prefix)).Records {
				if rec.Modified > restoredAt {
					t.Fatalf("%s was written", rec.Key)
				}
			}
		}
		r.put("units/web@1.service", &registry.Unit{File: "f", Target: registry.Target_LOADED}) // by the previous release
		r.wantPresentUnits(copied)
		if r.hasSchema() {
			t.Error("the next start would skip the steps")
		}
	})
}

func TestNothingIsWrittenWhereThisMachineMustNotAct(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"another cluster":  func(r *rig) { r.put(registry.ClusterKey, &registry.Cluster{Id: "c2"}) },
		"a damaged record": func(r *rig) { r.put(registry.ClusterKey, &registry.Cluster{Version: 2}) },
		"a higher floor":   func(r *rig) { r.raiseMinVersion(version.Current + 1) },
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			r.raiseMinVersion(version.Current)
			change(r)
			at := r.revision()
			r.wantPresentUnits(r.start())
			time.Sleep(time.Hour)
			if r.revision() != at {
				t.Errorf("%s: records were written", name)
			}
		})
	}
}
