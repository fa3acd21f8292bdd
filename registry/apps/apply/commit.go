package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/unit"
)

// batch is one transaction.
type batch struct {
	steps         []step
	preconditions map[string]registry.Precondition
	ops           []registry.Op
	bytes         int
}

// batches groups the steps, in their order, into transactions that fit. The
// first transaction that needs a file writes it; later ones are guarded by the
// revision at which it was written, see commit.
func batches(sent sentFiles, view registry.View, steps []step, opsMax int) []batch {
	var out []batch
	var b batch
	put := map[unit.Hash]bool{}
	for _, s := range steps {
		if s.record == nil {
			continue
		}
		file, stored := view.Get(registry.FileKey(s.file))
		brings := s.file != "" && !stored && !put[s.file]
		value := registry.Encode(s.record)
		size := len(value) + 2*len(registry.UnitKey(s.name)) // a guard and an operation
		if brings {
			size += len(sent[s.file])
		}
		// A step adds at most two operations, and a guard for its file besides its own.
		hasTooMany := len(b.ops)+2+len(s.touch) > opsMax || len(b.preconditions)+len(s.preconditions)+1 > opsMax
		if len(b.steps) > 0 && (hasTooMany || b.bytes+size > registry.BatchBytes) {
			out = append(out, b)
			b = batch{}
		}
		b.add(s, value)
		b.bytes += size
		if key := registry.FileKey(s.file); s.file != "" {
			b.preconditions[key] = registry.Precondition{Key: key, Modified: file.Modified}
			if brings {
				b.ops = append(b.ops, registry.Op{Key: key, Value: sent[s.file]})
				put[s.file] = true
			}
		}
	}
	if len(b.steps) > 0 {
		out = append(out, b)
	}
	return out
}

func (b *batch) add(s step, value []byte) {
	if b.preconditions == nil {
		b.preconditions = map[string]registry.Precondition{}
	}
	for _, g := range s.preconditions {
		if _, ok := b.preconditions[g.Key]; !ok {
			b.preconditions[g.Key] = g
		}
	}
	b.steps = append(b.steps, s)
	b.ops = append(b.ops, registry.Op{Key: registry.UnitKey(s.name), Value: value})
	for _, rec := range s.touch {
		if !slices.ContainsFunc(b.ops, func(op registry.Op) bool { return op.Key == rec.Key }) {
			b.ops = append(b.ops, registry.Op{Key: rec.Key, Value: rec.Value})
		}
	}
}

// commitError says how far an unfinished call got.
type commitError struct {
	done, all int
	err       error
}

func (e *commitError) Error() string {
	unanswered := registry.Unanswered(e.err)
	switch {
	case unanswered && e.done == 0:
		return fmt.Sprintf("apply: %v; it is not known whether anything changed; it is safe to run the same command again", e.err)
	case unanswered:
		return fmt.Sprintf("apply: %v; at least %d of %d units are changed; it is safe to run the same command again", e.err, e.done, e.all)
	case errors.Is(e.err, registry.ErrRefused):
		return fmt.Sprintf("apply: %v", e.err)
	case e.done == 0:
		return fmt.Sprintf("apply: %v; nothing was changed, try again", e.err)
	}
	return fmt.Sprintf("apply: %v; %d of %d units are changed; run the same command again to finish", e.err, e.done, e.all)
}

func (e *commitError) Unwrap() error { return e.err }

// Write validates the changes together and carries them out in the caller's name. Many changes take several
// transactions, so some units may have changed despite an error. It then returns their changes as partial.
func (h Applier) Write(
	ctx context.Context, caller control.Caller, consent unprotect.Consent, a api.Apply,
) (_ *api.Applied, partial []api.Change, err error) {
	results := map[unit.Name]*registry.Unit{}
	applied, err := h.write(ctx, caller, consent, a, results)
	if err != nil {
		isUnwritten := func(change api.Change) bool { return results[change.Name] == nil }
		partial = slices.DeleteFunc(slices.Clone(a.Changes), isUnwritten)
	}
	return applied, partial, err
}

// write adds each unit to results once its record is written.
func (h Applier) write(
	ctx context.Context, caller control.Caller, consent unprotect.Consent, a api.Apply,
	results map[unit.Name]*registry.Unit,
) (*api.Applied, error) {
	want, err := checkApply(a, api.ChangesMax)
	if err != nil {
		return nil, err
	}
	want.protections.named = consent.Subjects
	var revision registry.Revision
	for try := 0; ; try++ {
		p, err := h.Fresh(ctx)
		if err != nil {
			return nil, &commitError{len(results), len(a.Changes), err}
		}
		var steps []step
		if try == 0 {
			steps, err = h.prepare(ctx, want, p, caller)
			err = cmp.Or(err, consent.Check(want.protections.ended))
		} else {
			steps, err = h.newChecker(want, p, caller).planRest(ctx, results)
		}
		if err != nil && len(results) > 0 { // somebody else changed one meanwhile
			return nil, fmt.Errorf("%w; %d of %d units were changed before that", err, len(results), len(a.Changes))
		}
		if err != nil {
			return nil, err
		}
		if try == 0 {
			if err := h.supersede(ctx, p, a.Changes); err != nil {
				return nil, &commitError{0, len(a.Changes), err}
			}
			for _, ops := range want.contents(p.View, h.Store.OpsMax()) {
				if _, err := h.Commit(ctx, nil, ops); err != nil {
					return nil, &commitError{0, len(a.Changes), err}
				}
			}
		}
		committed, err := h.commit(ctx, want.rise, orderedBatches(want.Files, p.View, steps, h.Store.OpsMax()), results)
		revision = max(revision, committed)
		if err == nil {
			for _, s := range steps {
				results[s.name] = s.result
			}
			break
		}
		if !errors.Is(err, registry.ErrPrecondition) || !control.MayRetry(ctx, try+1) {
			return nil, &commitError{len(results), len(a.Changes), err}
		}
	}
	return h.applied(ctx, want, results, revision, caller), nil
}

// supersede ends the releases under way of the sets that are applied without one, as a
// program may do through the API. They would overwrite the changes later.
func (h Applier) supersede(ctx context.Context, p *status.Snapshot, changes []api.Change) error {
	seen := map[string]bool{"": true}
	for _, change := range changes {
		if seen[change.Set] || change.OneOff { // no release touches a one-off unit
			continue
		}
		seen[change.Set] = true
		if !apps.IsBusy(registry.Lookup[registry.Set](p.View, registry.SetKey(change.Set))) {
			continue
		}
		if _, err := h.Update(ctx, func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
			record, precondition, err := apps.Read(p.View, change.Set)
			if err != nil || !apps.IsBusy(record) {
				return nil, nil, err
			}
			apps.CancelWaiting(record, p.Now.UnixMilli())
			if latest := apps.Latest(record); apps.UnderWay(latest) {
				apps.Supersede(latest, p.Now.UnixMilli())
			}
			return []registry.Precondition{precondition},
				[]registry.Op{{Key: precondition.Key, Value: registry.Encode(record)}}, nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// commit writes the batches one after the other and notes what is done.
func (h Applier) commit(
	ctx context.Context, rise version.Rise, batches []batch, results map[unit.Name]*registry.Unit,
) (registry.Revision, error) {
	var last registry.Revision
	written := map[string]registry.Revision{}
	for _, b := range batches {
		preconditions := make([]registry.Precondition, 0, len(b.preconditions))
		for key, g := range b.preconditions {
			if at, ok := written[key]; ok {
				g.Modified = at
			}
			preconditions = append(preconditions, g)
		}
		slices.SortFunc(preconditions, func(x, y registry.Precondition) int { return strings.Compare(x.Key, y.Key) })
		revision, err := rise.Commit(ctx, h.Commit, preconditions, b.ops)
		if err != nil {
			return last, err
		}
		last = revision
		for _, op := range b.ops {
			written[op.Key] = revision
		}
		for _, s := range b.steps {
			results[s.name] = s.result
		}
	}
	return last, nil
}

// applied is the answer: the units as they are after the changes.
func (h Applier) applied(
	ctx context.Context, want *changeSet, results map[unit.Name]*registry.Unit,
	revision registry.Revision, caller control.Caller,
) *api.Applied {
	if caller.IsDeployer() {
		h.Env = h.Within(caller.Sets)
	}
	// Best effort: without an answer, states are as old as the copy.
	p, err := h.Fresh(ctx)
	if err != nil {
		p = h.Cached()
	}
	names := make([]unit.Name, len(want.Changes))
	for i, change := range want.Changes {
		names[i] = change.Name
	}
	units := unitstatus.Of(p).Named(names)
	for i := range units {
		// Use what was written here, in case the copy is behind or already ahead.
		u := &units[i]
		r := results[names[i]]
		u.Known = true
		u.Hash = unit.Hash(r.GetFile())
		u.Target = status.TargetWords[r.GetTarget()]
		u.Generation = r.GetGeneration()
	}
	return &api.Applied{Units: units, Revision: max(revision, p.View.Revision()), Notes: want.notes,
		Tightens: want.protections.tightens}
}
