package server

import (
	"context"
	"fmt"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// cutOff is a registry that answers a given number of changes and then no more.
type cutOff struct {
	registry.Store
	after int
}

func (c *cutOff) Commit(
	ctx context.Context, preconditions []registry.Precondition, ops []registry.Op,
) (registry.Revision, error) {
	if c.after--; c.after < 0 {
		return 0, fmt.Errorf("write: %w", registry.ErrNoAnswer)
	}
	return c.Store.Commit(ctx, preconditions, ops)
}

// TestApplyIsCutOff after each of its transactions. No unit has a text whose files
// aren't there, and the same call does the rest.
func TestApplyIsCutOff(t *testing.T) {
	r := newRig(t)
	release := func(n int) api.Apply {
		a := api.Apply{Files: map[unit.Hash][]byte{}, Why: fmt.Sprint("release ", n)}
		for i := range 150 {
			conf := fmt.Appendf(nil, "release=%d unit=%d\n", n, i)
			text := bundle.Append([]byte(web), []bundle.File{{Path: "web.conf", Mode: 0o644, Hash: unit.HashOf(conf)}})
			a.Files[unit.HashOf(conf)], a.Files[unit.HashOf(text)] = conf, text
			a.Changes = append(a.Changes, api.Change{Name: unit.Name(fmt.Sprintf("web%03d.service", i)), File: unit.HashOf(text), Replace: true})
		}
		return a
	}
	whole := func(a api.Apply) (renewed int) {
		t.Helper()
		found, err := r.store.Range(r.ctx, registry.Everything())
		must(t, err)
		values := map[string][]byte{}
		for _, rec := range found.Records {
			values[rec.Key] = rec.Value
		}
		for _, change := range a.Changes {
			value, there := values[registry.UnitKey(change.Name)]
			if !there {
				continue
			}
			u, err := registry.Decode[registry.Unit](registry.Record{Value: value})
			must(t, err)
			text := values[registry.FileKey(unit.Hash(u.File))]
			for _, h := range bundle.Stored(text) {
				if values[registry.FileKey(h)] == nil {
					t.Fatalf("%s has a text whose file isn't there", change.Name)
				}
			}
			if text == nil {
				t.Fatalf("%s has no text", change.Name)
			}
			if unit.Hash(u.File) == change.File {
				renewed++
			}
		}
		return renewed
	}
	for after := 0; ; after++ {
		a := release(after)
		r.control.Store = &cutOff{r.store, after}
		_, err := r.client.Apply(r.ctx, a)
		if renewed := whole(a); err == nil && renewed != len(a.Changes) {
			t.Fatalf("after %d transactions it says that all is done, and %d units are", after, renewed)
		}
		if err == nil {
			if after < 3 {
				t.Errorf("all is one transaction in %d: this shows nothing", after)
			}
			return
		}
		r.control.Store = r.store
		if _, err := r.client.Apply(r.ctx, a); err != nil {
			t.Fatal(err)
		}
		if renewed := whole(a); renewed != len(a.Changes) {
			t.Fatalf("cut off after %d transactions, and applied again: %d units are renewed", after, renewed)
		}
	}
}
