package status

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

// snapshotOf reads a registry that has some records.
func snapshotOf(t *testing.T, records ...registry.Op) *Snapshot {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	store := mem.New(mem.Options{})
	if _, err := store.Commit(ctx, nil, records); err != nil {
		t.Fatal(err)
	}
	copied := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	done := make(chan struct{})
	go func() { defer close(done); _ = copied.Run(ctx) }() // its only error is ctx's
	defer func() { cancel(); <-done }()
	if err := copied.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return New(copied.View(), NewFiles(), Health{}, time.Now())
}

func TestExplainKnowsTheSystemdThatAFileNeeds(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/true\n"
	const modern = plain + "PrivatePIDs=yes\n"
	hash := unit.HashOf([]byte(modern))
	submitted := func(name unit.Name, needs uint32) registry.Op {
		return registry.Op{Key: registry.UnitKey(name), Value: registry.Encode(&registry.Unit{File: string(hash), Target: registry.Target_INACTIVE, NeedsSystemd: needs})}
	}
	p := snapshotOf(t, registry.Op{Key: registry.FileKey(hash), Value: []byte(modern)}, submitted("strict.service", 257), submitted("lax@.service", 0))
	for _, tt := range []struct {
		name string
		unit unit.Name
		file string
		want int
	}{
		{"a plain file runs anywhere", "new.service", plain, 0},
		{"a new setting needs its systemd", "new.service", modern, 257},
		{"an unknown setting asks for no systemd that doesn't exist", "new.service", plain + "Nonsense=1\n", 0},
		{"a submitted unit needs what was found then", "strict.service", "", 257},
		{"another file for it is judged by itself", "strict.service", plain, 0},
		{"an instance inherits --allow-unknown from its template", "lax@1.service", modern, 0},
	} {
		got := -1
		_, err := p.Explain(api.ExplainRequest{Unit: tt.unit, File: []byte(tt.file)}, func(_ []byte, systemd int) (api.Explanation, error) {
			got = systemd
			return api.Explanation{}, nil
		})
		if err != nil || got != tt.want {
			t.Errorf("%s: the engine is asked for systemd %d, %v; want %d", tt.name, got, err, tt.want)
		}
	}
}
