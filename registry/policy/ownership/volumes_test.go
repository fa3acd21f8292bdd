package ownership

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
)

func viewOf(t *testing.T, records []registry.Op) registry.View {
	store := mem.New(mem.Options{})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	if _, err := store.Commit(ctx, nil, append(records, registry.Op{Key: registry.ClusterKey, Value: registry.Encode(&registry.Cluster{})})); err != nil {
		t.Fatal(err)
	}
	c := registry.NewCache(store, []registry.Range{registry.Everything()}, slog.New(slog.DiscardHandler))
	running.Go(func() { _ = c.Run(ctx) })
	if err := c.Fresh(ctx); err != nil {
		t.Fatal(err)
	}
	return c.View()
}

func TestOwnerGoesWithTheLastCopy(t *testing.T) {
	text := []byte("[Container]\nImage=busybox\nVolume=data:/x\n")
	record := func(key string, m registry.Message) registry.Op {
		return registry.Op{Key: key, Value: registry.Encode(m)}
	}
	owner := record(registry.VolumeOwnerKey("data"), &registry.Owner{Set: "shop"})
	declared := record(registry.DeclaredDataKey("shop"), &registry.DeclaredData{Volumes: []string{"data"}})
	namedIn := func(set string) []registry.Op {
		return []registry.Op{owner, declared, {Key: registry.FileKey(unit.HashOf(text)), Value: text},
			record(registry.UnitKey("db.service"), &registry.Unit{File: string(unit.HashOf(text)), Set: set})}
	}
	for _, tt := range []struct {
		about   string
		records []registry.Op
		goes    bool
	}{
		{"no copy is left", []registry.Op{owner}, true},
		{"it was only declared", []registry.Op{declared}, true},
		{"it has no owner", nil, false},
		{"another machine has a copy", []registry.Op{owner, declared, record(registry.VolumeKey("m2", "data"), &registry.Volume{})}, false},
		{"a unit of the application would create it again", namedIn("shop"), false},
		{"only another application names it", namedIn("blog"), true},
	} {
		if _, ops := ReleaseVolume(viewOf(t, tt.records), "data"); (len(ops) > 0) != tt.goes {
			t.Errorf("%s: the writes are %v, want the owner removed: %v", tt.about, ops, tt.goes)
		}
	}
}
