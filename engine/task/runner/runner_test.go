package runner

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/store/mem"
)

// newRunner returns the runner of machine a, and a function that writes a record and returns the view with it.
func newRunner(t *testing.T) (Runner, func(key string, record registry.Message) registry.View) {
	store := mem.New(mem.Options{})
	cache := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	go func() { _ = cache.Run(t.Context()) }()
	env := &control.Env{Machine: "a", Cache: cache}
	put := func(key string, record registry.Message) registry.View {
		_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: key, Value: registry.Encode(record)}})
		if err := errors.Join(err, cache.Fresh(t.Context())); err != nil {
			t.Fatal(err)
		}
		return cache.View()
	}
	return Runner{Env: env, Writer: control.NewWriter(env, store, store.Commit)}, put
}

func TestLeadership(t *testing.T) {
	for _, c := range []struct {
		name, leader string
		isRestoring  bool
		want         Leadership
	}{
		{name: "this machine leads", leader: "a", want: Leading},
		{name: "another machine leads", leader: "b", want: Following},
		{name: "no machine leads", want: Vacant},
		{name: "the leader waits for the end of a restore", leader: "a", isRestoring: true, want: Following},
		{name: "nobody stands in during a restore", isRestoring: true, want: Following},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, put := newRunner(t)
			view := put(registry.MachineKey("a"), &registry.Machine{})
			if c.leader != "" {
				view = put(registry.LeaderKey, &registry.Leader{Machine: c.leader})
			}
			if !c.isRestoring {
				view = put(registry.ClusterKey, &registry.Cluster{Id: "test"})
			}
			if got := r.Leadership(view); got != c.want {
				t.Errorf("%s: got %d, want %d", c.name, got, c.want)
			}
		})
	}
}

func TestDeposedLeaderWritesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, put := newRunner(t)
		planned := put(registry.LeaderKey, &registry.Leader{Machine: "a"})
		step := []registry.Op{{Key: registry.RotationKey, Value: []byte("step")}}
		if err := r.CommitAsLeader(t.Context(), planned, nil, step); err != nil {
			t.Fatal(err)
		}
		put(registry.LeaderKey, &registry.Leader{Machine: "b"})
		if err := r.CommitAsLeader(t.Context(), planned, nil, step); !errors.Is(err, registry.ErrPrecondition) {
			t.Errorf("got %v, want a failed precondition", err)
		}
	})
}

func TestRecordHasOneWorkerAndLosesNoStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var workers Workers
		ran := make(chan string, 5)
		finish := make(chan struct{})
		start := func(record, name string) {
			workers.Start(record, func() {
				ran <- name
				<-finish
			})
			synctest.Wait()
		}
		start("a", "first of a")
		start("a", "superseded")
		start("a", "last of a")
		start("b", "first of b")
		close(finish)
		workers.running.Wait()
		start("b", "b again")
		close(ran)
		var got []string
		for name := range ran {
			got = append(got, name)
		}
		if want := []string{"first of a", "first of b", "last of a", "b again"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
