package main

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// releasingStore stands in for an engine whose releases need no time: it writes all units of a new
// release, and calls it good. Scripts then say what becomes of the units. A release whose reason
// begins with "slow" is left as it is.
type releasingStore struct{ *mem.Store }

func (s releasingStore) Commit(ctx context.Context, preconditions []registry.Precondition, ops []registry.Op) (registry.Revision, error) {
	revision, err := s.Store.Commit(ctx, preconditions, ops)
	i := slices.IndexFunc(ops, func(op registry.Op) bool { return strings.HasPrefix(op.Key, registry.SetsPrefix) })
	if err != nil || i < 0 {
		return revision, err
	}
	return revision, s.carryOut(ctx, strings.TrimPrefix(ops[i].Key, registry.SetsPrefix))
}

func (s releasingStore) carryOut(ctx context.Context, name string) error {
	view := storeView{ctx, s.Store}
	set, _, err := apps.Read(view, name)
	latest := apps.Latest(set)
	if err != nil || strings.HasPrefix(latest.Why, "slow") {
		return err
	}
	content, err := apps.Content(view, latest)
	r := steps.New(name, latest, content)
	var ops []registry.Op
	for i, step := range r.Steps {
		for _, m := range step.Members {
			rec, _ := view.Get(registry.UnitKey(m.Name))
			m.Record, _ = registry.Decode[registry.Unit](rec)
			w := steps.Write{Action: steps.Take, Member: m, Step: &r.Steps[i]}
			if m.Want == nil {
				w.Action = steps.Remove
			}
			ops = append(ops, registry.Op{Key: registry.UnitKey(m.Name), Value: registry.Encode(steps.Record(r, w, view, m.Record.GetGeneration()+1, time.Now()))})
		}
	}
	latest.Phase = registry.ReleasePhase_RELEASE_GOOD
	for some := range registry.Batches(append(ops, registry.Op{Key: registry.SetKey(name), Value: registry.Encode(set)})) {
		_, failed := s.Store.Commit(ctx, nil, some)
		err = errors.Join(err, failed)
	}
	return err
}

// storeView reads a store as it is at each call.
type storeView struct {
	ctx   context.Context
	store *mem.Store
}

func (v storeView) Get(key string) (registry.Record, bool) {
	found, _ := v.store.Range(v.ctx, registry.Single(key))
	if len(found.Records) == 0 {
		return registry.Record{}, false
	}
	return found.Records[0], true
}

func (v storeView) text(hash string) []byte {
	rec, _ := v.Get(registry.FileKey(unit.Hash(hash)))
	return rec.Value
}

func (v storeView) Alike(a, b string) bool { return bundle.SameOnMachine(v.text(a), v.text(b)) }

func (storeView) MayMove(unit.Name, string, string) bool { return false }

func (storeView) Arguments(unit.Name, string) []string { return nil }

func (storeView) Remains(unit.Name, string) bool { return false }

func (storeView) IsJob(unit.Name, string) bool { return false }
