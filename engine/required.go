package engine

import (
	"slices"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/unit"
)

// A unit that is only submitted is loaded where another unit requires it: a
// timer finds its service, and systemd can start what a unit requires.

// markRequired marks the units that a unit requires, or used to require, if that may
// change whether they are wanted.
func (x *index) markRequired(before, after placement.Unit) {
	if before.Wanted == after.Wanted && before.Drawn == after.Drawn && before.Options.Global == after.Options.Global &&
		slices.Equal(before.Requires, after.Requires) {
		return
	}
	for _, u := range []placement.Unit{before, after} {
		for _, name := range x.Cluster.Known(u) {
			if !x.Cluster.Wanted(name) && !x.Cluster.IsOverlay(name) || x.Cluster.IsDrawn(name) {
				x.Queue.Resync[name] = true
			}
		}
	}
}

// syncRequired syncs what markRequired found, and returns it.
func (x *index) syncRequired() []unit.Name {
	var all []unit.Name
	for len(x.Queue.Resync) > 0 {
		names := state.SortedKeys(x.Queue.Resync)
		x.Queue.Resync = state.Emptied(x.Queue.Resync)
		for _, name := range names {
			x.syncUnit(x.Records.Unit(name))
		}
		all = append(all, names...)
	}
	return all
}
