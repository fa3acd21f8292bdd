package rollout

import (
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// allowances are the failures for which a unit is not to blame.
type allowances struct {
	migration func(*state.Unit) rolling.Migration
	retries   func(*state.Unit) uint32
}

// Allow sets the functions that find the migrations which a unit waits for, and how often it may exit. Only its
// release knows them. After a change of a migration, the caller calls [Controller.JudgeAgain].
func (ro *Controller) Allow(migration func(*state.Unit) rolling.Migration, retries func(*state.Unit) uint32) {
	ro.standIns.allowances = allowances{migration, retries}
}

// JudgeAgain has the next pass look at a unit's rollout, if it has one.
func (ro *Controller) JudgeAgain(name unit.Name) {
	if r := ro.byFamily[rolling.FamilyOf(name)]; r != nil {
		r.changed = true
	}
}

// Judge is [rolling.Judge] for an instance with a current report, with all that its release allows it.
func (ro *Controller) Judge(u *state.Unit, id registry.MachineID, watched, ends bool) (rolling.State, string) {
	return ro.standIns.judgeInstance(u, id, watched, ends)
}

// judgeInstance is [Controller.Judge], also for a stand-in.
func (ss *standIns) judgeInstance(u *state.Unit, id registry.MachineID, watched, ends bool) (rolling.State, string) {
	migration := func() rolling.Migration { return ss.allowances.migration(u) }
	return rolling.Excuse(ss.Files.Report(u, id), migration, func(o *registry.Observed) (rolling.State, string) {
		return rolling.JudgeRetrying(u.Assigned.At(id).Assignment, o, watched, ends, ss.allowances.retries(u))
	})
}
