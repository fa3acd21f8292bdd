package engine

import (
	"time"

	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// followAsStandby updates the placement index from the registry without deciding
// anything, and notes which units a new leader would have to decide first. All
// that the leader has dealt with is at rest here, too, once its writes are seen.
func (x *index) followAsStandby(now time.Time) {
	if x.frozen != "" {
		return
	}
	x.judgeMachines(now)
	for _, name := range x.syncDirty() {
		state.SetMember(x.Queue.Due, name, !x.assigner.AtRest(x.Records.Unit(name)))
	}
	x.hooks.Followed.Call()
	x.Queue.Dirty = state.Emptied(x.Queue.Dirty)
	x.Queue.SweepOn(x.Records)
}

// resume is called when this engine is elected and has kept up. What it found due
// meanwhile is decided first; then all units are looked at once, in parts: the last
// leader may have gone in the middle of something that its writes don't show.
func (x *index) resume() {
	if x.frozen == "" { // else nothing was synced
		x.Queue.Dirty = state.Emptied(x.Queue.Dirty) // of the standby's own sweep
	}
	x.Queue.Sweep, x.Queue.Sweeping = registry.UnitsPrefix, false
	x.hooks.Resume.Call()
}

// pause is the end of a term: others decide now.
func (x *index) pause() {
	x.Queue.Sweep, x.Queue.Sweeping, x.late = "", false, false
	x.Files.Pause()
	x.hooks.Pause.Call()
}
