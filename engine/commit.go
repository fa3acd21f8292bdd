package engine

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

const (
	// inFlightMax is how many transactions are under way at a time: while one is
	// written to disk, the next is made. More would only wait in etcd, and their
	// machines with them.
	inFlightMax = 2
	spreadMin   = 30              // a transaction may always cover this many machines
	partsMin    = 32              // many changes are split into at least this many transactions
	largeMin    = 300             // or this many, if they are larger than registry.OpsMin
	answerMax   = 5 * time.Second // how long one may take
)

// committer writes changes under one leadership.
type committer struct {
	store  registry.Records
	leader registry.Precondition
	log    *slog.Logger
}

// outcome is what became of some changes.
type outcome struct {
	written []registry.Revision // of the transactions that committed
	undone  []unit.Name         // units with a change that did not commit, or may not have
	unsure  bool                // some may still commit
	deposed bool                // another engine leads
}

func (o *outcome) add(other outcome) {
	o.written = append(o.written, other.written...)
	o.undone = append(o.undone, other.undone...)
	o.unsure = o.unsure || other.unsure
	o.deposed = o.deposed || other.deposed
}

// commit writes changes in batches, sorted by machine, a few at a time.
func (k *committer) commit(ctx context.Context, changes []state.Change) outcome {
	var (
		all      outcome
		mu       sync.Mutex
		wg       sync.WaitGroup
		inFlight = make(chan struct{}, inFlightMax)
	)
	for _, b := range batches(changes, k.store.OpsMax()) {
		inFlight <- struct{}{}
		wg.Go(func() {
			defer func() { <-inFlight }()
			o := k.write(ctx, b)
			mu.Lock()
			defer mu.Unlock()
			all.add(o)
		})
	}
	wg.Wait()
	return all
}

// batches packs changes into transactions, keeping those for one machine together so
// that it hears of them at once. Changes for different machines only delay each other
// in one transaction, so a few changes are written in small transactions; many are
// written faster in large ones.
func batches(changes []state.Change, opsMax int) [][]state.Change {
	opsMax = min(opsMax, max(registry.OpsMin, len(changes)/largeMin))
	sorted := byMachine(changes)
	var out [][]state.Change
	first := 0                                // of the batch that is being filled
	guards, ops, size, machines := 1, 0, 0, 0 // the leader's guard is in each
	spread := max(spreadMin, len(changes)/partsMin)
	for i, c := range sorted {
		if i == 0 || c.Machine != sorted[i-1].Machine {
			machines++
		}
		bytes := registry.SizeOf(c.Ops...)
		for _, g := range c.Preconditions {
			bytes += len(g.Key)
		}
		if i > first && (guards+len(c.Preconditions) > opsMax || ops+len(c.Ops) > opsMax || size+bytes > registry.BatchBytes || machines > spread) {
			out = append(out, sorted[first:i:i])
			first, guards, ops, size, machines = i, 1, 0, 0, 1
		}
		guards += len(c.Preconditions)
		ops += len(c.Ops)
		size += bytes
	}
	if first < len(sorted) {
		out = append(out, sorted[first:])
	}
	return out
}

// byMachine returns changes sorted by machine. Those for one stay in their order.
func byMachine(changes []state.Change) []state.Change {
	of := map[registry.MachineID][]int32{}
	for i := range changes {
		of[changes[i].Machine] = append(of[changes[i].Machine], int32(i))
	}
	sorted := make([]state.Change, 0, len(changes))
	for _, id := range state.SortedKeys(of) {
		for _, i := range of[id] {
			sorted = append(sorted, changes[i])
		}
	}
	return sorted
}

// write commits a batch. One whose preconditions don't hold is halved, until the
// outdated change stands alone; that one is dropped.
func (k *committer) write(ctx context.Context, batch []state.Change) outcome {
	if ctx.Err() != nil {
		return outcome{undone: units(batch)}
	}
	revision, err := k.try(ctx, batch)
	switch {
	case err == nil:
		for _, c := range batch {
			k.logChange(c)
		}
		return outcome{written: []registry.Revision{revision}}
	case errors.Is(err, registry.ErrPrecondition) && !k.leads(ctx):
		return outcome{undone: units(batch), deposed: true}
	case (errors.Is(err, registry.ErrPrecondition) || errors.Is(err, registry.ErrInvalid)) && len(batch) > 1:
		first := k.write(ctx, batch[:len(batch)/2])
		first.add(k.write(ctx, batch[len(batch)/2:]))
		return first
	case errors.Is(err, registry.ErrPrecondition):
		k.log.Debug("change outdated", "change", batch[0].String())
	case ctx.Err() == nil:
		k.log.Warn("changes not written", "changes", len(batch), "first", batch[0].String(), "error", err)
		return outcome{undone: units(batch), unsure: !registry.Undone(err)}
	}
	return outcome{undone: units(batch)}
}

func (k *committer) try(ctx context.Context, batch []state.Change) (registry.Revision, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	preconditions := make([]registry.Precondition, 1, 1+2*len(batch))
	preconditions[0] = k.leader
	guarded := make(map[string]bool, len(batch))
	ops := make([]registry.Op, 0, 2*len(batch))
	for _, c := range batch {
		for _, g := range c.Preconditions {
			if !guarded[g.Key] {
				guarded[g.Key] = true
				preconditions = append(preconditions, g)
			}
		}
		ops = append(ops, c.Ops...)
	}
	return k.store.Commit(ctx, preconditions, ops)
}

// leads says whether the leadership still holds, as far as the registry answers.
func (k *committer) leads(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	now, err := k.store.Range(ctx, registry.Single(k.leader.Key))
	if err != nil {
		return true // not known; the precondition prevents any harm
	}
	return len(now.Records) == 1 && now.Records[0].Modified == k.leader.Modified
}

// logChange logs what changed in the world.
func (k *committer) logChange(c state.Change) {
	if c.Set != "" {
		k.log.Info(c.Note, "set", c.Set, "reason", c.Reason, registry.EventKey, c.Event)
		return
	}
	level := slog.LevelInfo
	if c.Unit == "" {
		level = slog.LevelDebug
	}
	attrs := append(make([]slog.Attr, 0, 5), slog.String("unit", string(c.Unit)), slog.String("machine", string(c.Machine)))
	if c.Leaves != "" {
		attrs = append(attrs, slog.String("leaves", string(c.Leaves)))
	}
	if c.Reason != "" {
		attrs = append(attrs, slog.String("reason", c.Reason))
	}
	if c.Event != "" && c.Unit != "" {
		attrs = append(attrs, slog.String(registry.EventKey, c.Event))
	}
	k.log.LogAttrs(context.Background(), level, c.Note, attrs...)
}

func units(batch []state.Change) []unit.Name {
	var names []unit.Name
	for _, c := range batch {
		if c.Unit != "" {
			names = append(names, c.Unit)
		}
	}
	return names
}
