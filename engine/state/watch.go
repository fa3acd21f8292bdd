package state

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// SettleOf is how long a copy is watched with a version that replaces another. One that has settled
// before is only watched like a new service: the data that it finds may have changed since.
func (s *State) SettleOf(u *Unit) time.Duration {
	settle := s.Cluster.Unit(u.Name).Options.UpdateSettle
	if registry.ComesBack(u.Record) {
		return min(settle, registry.StartWatch)
	}
	return settle
}

// StartWatchOf is how long a new service is watched.
func (s *State) StartWatchOf(u *Unit) time.Duration {
	if s.Files.paceOf(u) == paceOwn {
		return s.SettleOf(u)
	}
	return registry.StartWatch
}

// WatchOn is what the extra checks of a copy have shown.
func (u *Unit) WatchOn(id registry.MachineID) registry.WatchState {
	o := u.Observed.At(id)
	if o.GetUnclaimed() && u.Assigned.At(id).GetWatchMs() > 0 { // a restarted clusterd reports before it reads
		return registry.WatchState_WATCH_OPEN
	}
	return o.GetWatch()
}

// AwaitsListener says that a copy counts as starting until it listens, so that its settle time begins then.
// A version that comes back is not waited for: it may need a unit that goes back after it.
func (u *Unit) AwaitsListener(id registry.MachineID) bool {
	o := u.Observed.At(id).Observed
	if !o.GetNotListening() || o.IsListenerOverdue() || o.Backend != nil {
		return false
	}
	mark := u.Record.GetRelease()
	isUndone := mark.GetStage() == registry.ReleaseStage_STAGE_UNDONE && mark.Generation == u.Record.Generation
	rollout := u.Record.GetRollout()
	isTakenBack := rollout.GetFailed() != "" && rollout.Generation+1 == u.Record.Generation
	return !isUndone && !isTakenBack
}
