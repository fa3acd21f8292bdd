package engine

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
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
	return e.withClone(ctx, func(x *index) { f(x.Cluster) })
}

// Brake is the share of missing machines above which no unit moves.
func (e *Engine) Brake() float64 { return e.timing.Brake }

// Rebalance returns the moves that would even out the machines' numbers of units.
func (e *Engine) Rebalance(ctx context.Context) (moves []placement.Move, err error) {
	err = e.withClone(ctx, func(x *index) {
		for move := range x.Cluster.Rebalance(x.assigner.Mobility) {
			if moves = append(moves, move); ctx.Err() != nil {
				return
			}
		}
	})
	return moves, cmp.Or(err, ctx.Err())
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
	to := newIndex(slog.New(slog.DiscardHandler), x.Timing, x.Machines.Gossip, netip.Prefix{})
	to.Identity, to.frozen, to.SubnetKey = x.Identity, x.frozen, x.SubnetKey
	to.Records.View, to.Machines.Braked, to.RestoredAt = x.Records.View, x.Machines.Braked, x.RestoredAt
	for id, m := range x.Machines.ByID {
		is := *m
		is.Strays = nil // fill finds them
		to.Machines.ByID[id] = &is
	}
	to.refusals.copyFrom(x.refusals)
	to.Queue.Unplaced = maps.Clone(x.Queue.Unplaced)
	return to
}

// fill reads the registry's records into a clone.
func (x *index) fill(ctx context.Context, now time.Time) error {
	for _, m := range x.Machines.ByID {
		if m.Known.ID != "" {
			x.Cluster.SetMachine(m.Known)
		}
	}
	for name, on := range x.refusals.absent {
		for id := range on {
			x.Cluster.SetAbsent(id, name, true)
		}
	}
	read := 0
	for rec := range x.Records.Range(registry.Everything()) {
		if ctx.Err() != nil {
			return fmt.Errorf("copy the engine's index: %w", ctx.Err())
		}
		if read++; read%100 == 0 {
			runtime.Gosched() // the engine's own work comes first, also where there is one processor
		}
		switch kind, _, _ := strings.Cut(rec.Key, "/"); kind + "/" {
		case registry.ClusterPrefix, registry.MachinesPrefix, registry.AlivePrefix, registry.SettingsPrefix: // known, but not to controllers
			x.hooks.Deliver(registry.Event{Record: rec})
		default:
			x.load(rec, now)
		}
	}
	clear(x.Machines.Unsettled) // they stay as the engine has judged them
	x.finishLoad(now)
	x.Queue.MarkAll(maps.Keys(x.refusals.byMachine))
	x.Queue.MarkAll(maps.Keys(x.refusals.unfit))
	x.syncDirty()
	var waiting []unit.Name
	for name := range x.Queue.Unplaced {
		if x.Records.Decidable(name) {
			waiting = append(waiting, name)
		}
	}
	x.Cluster.Plan(waiting) // so that it knows what they wait for
	return nil
}
