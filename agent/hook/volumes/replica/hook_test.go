package replica

import (
	"testing"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/mem"
)

func TestEvicted(t *testing.T) {
	for _, tt := range []struct {
		name, volume, holder string
		epoch                uint64
		phase                registry.DatasetPhase
		want                 bool
	}{
		{name: "another machine holds its volume", volume: "data", holder: "m2", epoch: 2, want: true},
		{name: "this machine holds it", volume: "data", holder: "m1", epoch: 2},
		{name: "the volume is another unit's", volume: "other", holder: "m2", epoch: 2},
		{name: "the record is from a backup", volume: "data", holder: "m2", epoch: 1},
		{name: "the record is being recovered", volume: "data", holder: "m2", epoch: 2, phase: registry.DatasetPhase_DATASET_RECOVERING},
	} {
		store := mem.New(mem.Options{})
		order := &registry.Dataset{Volumes: []string{tt.volume}, Holder: tt.holder, Term: &registry.Term{Epoch: tt.epoch}, Phase: tt.phase}
		_, err := store.Commit(t.Context(), nil, []registry.Op{{Key: registry.CopyOrdersOf("m1") + tt.volume, Value: registry.Encode(order)}})
		if err != nil {
			t.Fatal(err)
		}
		h := New(hook.Env{Store: store, Machine: "m1", Epoch: func() uint64 { return 2 }}, "", "", nil, nil)
		h.users["db.service"] = demand{unit: "db.service", volumes: []string{"data"}, copies: true}
		if got, err := h.Evicted(t.Context(), "db.service"); got != tt.want || err != nil {
			t.Errorf("%s: evicted is %v, %v; want %v", tt.name, got, err, tt.want)
		}
	}
}
