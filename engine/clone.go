package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// InspectClone is like Inspect, with a second index that is made for it: the engine goes on
// deciding. Reading the registry for it takes some microseconds a unit, and as much
// memory as the first, so only one exists at a time.
func (e *Engine) InspectClone(ctx context.Context, f func(*placement.Cluster)) error {
	return e.withClone(ctx, func(x *index) { f(x.cluster) })
}

// Rebalance returns the moves that would even out the machines' numbers of units.
func (e *Engine) Rebalance(ctx context.Context) (moves []placement.Move, err error) {
	err = e.withClone(ctx, func(x *index) {
		for move := range x.cluster.Rebalance(x.mobility) {
			if moves = append(moves, move); ctx.Err() != nil {
				return
			}
		}
	})
	return moves, cmp.Or(err, ctx.Err())
}

// mobility adds what placement does not know: handlers follow their users, and a unit
// stays where it is until its rollout is over.
func (x *index) mobility(name unit.Name) (counts, moves bool) {
	u := x.records.unit(name)
	return !x.follows(u), u.rec.GetRollout() == nil
}

func (e *Engine) withClone(ctx context.Context, f func(*index)) error {
	select {
	case e.cloning <- struct{}{}:
		defer func() { <-e.cloning }()
	case <-ctx.Done():
		return fmt.Errorf("read a copy of the engine's index: %w", ctx.Err())
	}
	var clone *index
	if err := e.inspect(ctx, func(x *index) { clone = x.clone() }); err != nil {
		return err
	}
	if err := clone.fill(ctx, time.Now()); err != nil {
		return err
	}
	f(clone)
	return nil
}

// clone returns an index for fill, with all that this one knows and can't be read in
// the registry's records. Machines are few, so this only takes a moment.
func (x *index) clone() *index {
	to := newIndex(slog.New(slog.DiscardHandler), x.timing, x.machines.gossip)
	to.identity, to.frozen = x.identity, x.frozen
	to.records.view, to.machines.braked, to.restore.revision = x.records.view, x.machines.braked, x.restore.revision
	for id, m := range x.machines.byID {
		is := *m
		is.strays = nil // fill finds them
		to.machines.byID[id] = &is
	}
	to.ingress.rec = x.ingress.rec
	to.refusals.copyFrom(x.refusals)
	to.unplaced = maps.Clone(x.unplaced)
	return to
}

// fill reads the registry's records into a clone.
func (x *index) fill(ctx context.Context, now time.Time) error {
	for _, m := range x.machines.byID {
		if m.known.ID != "" {
			x.cluster.SetMachine(m.known)
		}
	}
	for name, on := range x.refusals.absent {
		for id := range on {
			x.cluster.SetAbsent(id, name, true)
		}
	}
	read := 0
	for rec := range x.records.Range(registry.Everything()) {
		if ctx.Err() != nil {
			return fmt.Errorf("copy the engine's index: %w", ctx.Err())
		}
		if read++; read%100 == 0 {
			runtime.Gosched() // the engine's own work comes first, also where there is one processor
		}
		switch kind, _, _ := strings.Cut(rec.Key, "/"); kind + "/" {
		case registry.ClusterPrefix, registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix: // known, but not to extensions
			for _, ext := range x.extensions {
				ext.apply(registry.Event{Record: rec})
			}
		default:
			x.load(rec, now)
		}
	}
	x.finishLoad(now)
	x.queue.markAll(maps.Keys(x.refusals.byMachine))
	x.queue.markAll(maps.Keys(x.refusals.unfit))
	x.syncDirty()
	var waiting []unit.Name
	for name := range x.unplaced {
		if x.records.decidable(name) {
			waiting = append(waiting, name)
		}
	}
	x.cluster.Plan(waiting) // so that it knows what they wait for
	return nil
}
