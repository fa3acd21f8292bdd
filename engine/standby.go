package engine

import (
	"time"

	"github.com/clusterd/clusterd/engine/placement"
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
	defer x.rollouts.noteOlderLeader() // once all rollouts are known
	for _, name := range x.syncDirty() {
		setMember(x.queue.due, name, !x.atRest(x.records.unit(name)))
	}
	x.networks.members.sync()
	x.queue.dirty = emptied(x.queue.dirty)
	x.queue.sweepOn(x.records)
}

// atRest says that nothing has to be written about a unit as long as it stays
// where it is, and that no machine it is on is to be left. A rule that it
// breaks there only shows when it is decided.
func (x *index) atRest(u *unitEntry) bool {
	if u.rec == nil && u.modified == 0 {
		return len(x.changesOf(u, placement.Decision{Unit: u.name})) == 0
	}
	wanted := x.cluster.Unit(u.name)
	d := placement.Decision{Unit: u.name, On: x.cluster.PlacedOn(u.name)}
	if x.records.trouble[u.name] != "" {
		return len(x.changesOf(u, d)) == 0
	}
	if wanted.OnSeveral() || wanted.MoveTo != "" || wanted.Wanted != (len(d.On) == 1) {
		return false
	}
	for _, id := range d.On {
		if m := x.machines.byID[id]; m == nil || m.known.State == placement.Lost || m.known.Drained || !m.registered() {
			return false
		}
	}
	return len(x.changesOf(u, d)) == 0
}

// resume is called when this engine is elected and has kept up. What it found due
// meanwhile is decided first; then all units are looked at once, in parts: the last
// leader may have gone in the middle of something that its writes don't show.
func (x *index) resume() {
	if x.frozen == "" { // else nothing was synced
		x.queue.dirty = emptied(x.queue.dirty) // of the standby's own sweep
	}
	x.queue.sweep, x.queue.sweeping = registry.UnitsPrefix, false
	x.rollouts.resume()
	x.standIns.resume()
	x.releases.resume()
	x.networks.resume()
}

// pause is the end of a term: others decide now.
func (x *index) pause() {
	x.networks.pause()
	x.queue.sweep, x.queue.sweeping, x.late = "", false, false
	x.reboots.pause()
	x.files.pause()
	x.rollouts.pause()
	x.standIns.pause()
	x.releases.pause()
	x.datasets.pause()
	for _, ext := range x.extensions {
		ext.pause()
	}
}
