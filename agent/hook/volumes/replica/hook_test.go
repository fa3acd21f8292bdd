package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
)

func TestEvicted(t *testing.T) {
	for _, tt := range []struct {
		name, volume, primary string
		epoch                 uint64
		phase                 registry.DatasetPhase
		want                  bool
	}{
		{name: "another machine holds its volume", volume: "data", primary: "m2", epoch: 2, want: true},
		{name: "this machine holds it", volume: "data", primary: "m1", epoch: 2},
		{name: "the volume is another unit's", volume: "other", primary: "m2", epoch: 2},
		{name: "the record is from a backup", volume: "data", primary: "m2", epoch: 1},
		{name: "the record is being recovered", volume: "data", primary: "m2", epoch: 2, phase: registry.DatasetPhase_DATASET_RECOVERING},
	} {
		store := mem.New(mem.Options{})
		order := &registry.Dataset{Volumes: []string{tt.volume}, Primary: tt.primary, Term: &registry.Term{Epoch: tt.epoch}, Phase: tt.phase}
		_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.ReplicaOrdersOf("m1") + tt.volume, Value: registry.Encode(order)}})
		if err != nil {
			t.Fatal(err)
		}
		h := New(hook.Env{Store: store, Machine: "m1", Epoch: func() uint64 { return 2 }}, "", "", nil, nil)
		h.users["db.service"] = demand{unit: "db.service", volumes: []string{"data"}, copies: true}
		if got, err := h.Evicted(t.Context(), "db.service", nil); got != tt.want || err != nil {
			t.Errorf("%s: evicted is %v, %v; want %v", tt.name, got, err, tt.want)
		}
	}
}

// failingReads is a registry whose reads return err, unless that is nil.
type failingReads struct {
	registry.Records
	err error
}

func (f failingReads) Range(ctx context.Context, r registry.Range) (registry.Snapshot, error) {
	if f.err != nil {
		return registry.Snapshot{}, f.err
	}
	return f.Records.Range(ctx, r)
}

// After a restart of clusterd, the lease may be back before the orders are read.
func TestEvictedBeforeTheOrdersAreRead(t *testing.T) {
	const db = "db.service"
	volumeFile := &demand{unit: db, unknown: true}
	unloaded := &demand{unit: "unloaded.service", unknown: true}
	named := &demand{unit: db, volumes: []string{"data"}}
	copies := &demand{unit: db, volumes: []string{"data"}, copies: true}
	silent := context.DeadlineExceeded
	for _, tt := range []struct {
		name, primary    string
		demand           *demand
		pooled           []string
		listed, want     bool
		readErr, wantErr error
	}{
		{name: "Copies= is in its .volume file", demand: volumeFile, primary: "m2", want: true},
		{name: "Copies= is in another unit", demand: named, primary: "m2", want: true},
		{name: "it has left the list of users", demand: unloaded, pooled: []string{"data"}, primary: "m2", want: true},
		{name: "this machine is still the holder", demand: volumeFile, primary: "m1"},
		{name: "a silent registry gives no verdict", demand: volumeFile, readErr: silent, wantErr: silent},
		{name: "a unit without volumes needs no answer", readErr: silent},
		{name: "nor does one whose volumes are known to be plain", demand: named, listed: true, readErr: silent},
		{name: "nor does a refusal vouch for copies", demand: copies, readErr: registry.ErrRefused, wantErr: registry.ErrRefused},
	} {
		store := mem.New(mem.Options{})
		order := &registry.Dataset{Volumes: []string{"data"}, Users: []string{db}, Primary: tt.primary,
			Term: &registry.Term{Epoch: 1}}
		_, err := store.Commit(t.Context(), nil,
			[]registry.Op{{Key: registry.ReplicaOrdersOf("m1") + "data", Value: registry.Encode(order)}})
		if err != nil {
			t.Fatal(err)
		}
		env := hook.Env{Store: failingReads{store, tt.readErr}, Machine: "m1", Epoch: func() uint64 { return 1 }}
		h := New(env, "", "", nil, nil)
		h.listed = tt.listed
		if tt.demand != nil {
			h.users[db] = *tt.demand
		}
		if got, err := h.Evicted(t.Context(), db, tt.pooled); got != tt.want || !errors.Is(err, tt.wantErr) {
			t.Errorf("%s: evicted is %v, %v; want %v, %v", tt.name, got, err, tt.want, tt.wantErr)
		}
	}
}

// After a partition, the lease may be back before the watch has delivered a later term.
func TestStartReadsTheOrderAgain(t *testing.T) {
	orderOf := func(count uint64) *registry.Dataset {
		return &registry.Dataset{Volumes: []string{"data"}, Copies: 2, Term: &registry.Term{Epoch: 1, Count: count}}
	}
	for count, starts := range map[uint64]bool{1: true, 2: false} {
		store := mem.New(mem.Options{})
		put := registry.Op{Key: registry.ReplicaOrdersOf("m1") + "data", Value: registry.Encode(orderOf(count))}
		if _, err := store.Commit(t.Context(), nil, []registry.Op{put}); err != nil {
			t.Fatal(err)
		}
		h := New(hook.Env{Store: store, Machine: "m1"}, "", "", nil, nil)
		h.orders["data"] = orderOf(1)
		err := h.confirm(t.Context(), demand{unit: "db.service", volumes: []string{"data"}})
		if (err == nil) != starts {
			t.Errorf("admitted in term 1, with term %d in the registry: got %v", count, err)
		}
	}
}
