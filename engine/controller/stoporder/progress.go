package stoporder

import (
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// progress is how far a unit's stop is. The zero value: it is not to stop, or has stopped.
type progress struct {
	untold bool // the leader has yet to act on it
	runs   bool // a copy that is to stop runs on a machine that is alive
}

func (p progress) stopping() bool { return p.untold || p.runs }

func (so *Controller) progressOf(u *state.Unit) (p progress) {
	_, isHeld := so.held[u.Name]
	if u.Record == nil || u.Record.Target == registry.Target_LAUNCHED && !isHeld {
		return p
	}
	// A destroyed unit without a machine may be the link between two others.
	p.untold = u.Record.Target == registry.Target_GONE && len(u.Assigned) == 0
	for id, a := range u.Assigned.All() {
		o := u.Observed.At(id)
		untold := a.Live() && so.isToStop(u, a)
		told := a.Leaving() || a.GetTarget() == registry.Target_LOADED && o.GetGeneration() < a.Generation
		p.untold = p.untold || untold
		if (untold || told) && so.Machines.IsCurrent(id, o) {
			p.runs = p.runs || isRunning(o.Active)
		}
	}
	return p
}

// isToStop says whether the next assignment in place of a would stop the unit.
func (so *Controller) isToStop(u *state.Unit, a state.Assignment) bool {
	switch {
	case u.Record.Target == registry.Target_LAUNCHED: // again, while it was held
		return u.Record.RestartGeneration > a.Generation
	case !u.Wanted(so.Cluster) && !so.handlers.IsFollower(u):
		return true
	}
	isUpdate := a.Target != registry.Target_LAUNCHED && !so.Files.Alike(a.File, u.Record.File)
	return a.Generation < u.Record.Generation && !isUpdate
}

func isRunning(active string) bool {
	return active != "" && active != "inactive" && active != "failed"
}
