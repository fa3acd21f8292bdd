package releaser

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

func TestRollbackStartsNoUnitThatSomebodyHasStoppedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, loaded := mem.New(mem.Options{}), registry.Target_LOADED
		o := &registry.Operation{Stop: []string{"db@1.service", "db@2.service"}, Parts: []*registry.OperationPart{{Volumes: []string{"rows"}}}}
		_, err := store.Commit(t.Context(), nil, []registry.Op{
			{Key: registry.OperationKey("op-1"), Value: registry.Encode(o)},
			{Key: registry.UnitKey("db@1.service"), Value: registry.Encode(&registry.Unit{File: "f", Target: loaded, StoppedFor: "op-1"})},
			{Key: registry.UnitKey("db@2.service"), Value: registry.Encode(&registry.Unit{File: "f", Target: loaded})},
		})
		mirror := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
		go func() { _ = mirror.Run(t.Context()) }()
		if err := errors.Join(err, mirror.Fresh(t.Context())); err != nil {
			t.Fatal(err)
		}
		shared := &registry.UnitState{Target: registry.Target_LAUNCHED}
		units := []api.ReleaseUnit{{Name: "db@1.service", Start: true}, {Name: "db@2.service", Start: true}}
		states := map[unit.Name]*registry.UnitState{"db@1.service": shared, "db@2.service": shared}
		keepStopped(status.New(mirror.View(), nil, status.Health{}, time.Now()), "op-1", units, states)
		for i, u := range units {
			if starts := i == 0; u.Start != starts || (states[u.Name].Target != loaded) != starts {
				t.Errorf("%+v gets %v", u, states[u.Name])
			}
		}
	})
}
