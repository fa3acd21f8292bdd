package rollout

import (
	"github.com/clusterd/clusterd/engine/rollout/rolling"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// AwaitMigrations sets the function that finds the migrations which a unit waits for. Only its release
// knows them. After a change of the answer, the caller calls [Controller.JudgeAgain].
func (ro *Controller) AwaitMigrations(before func(*state.Unit) rolling.Migration) {
	ro.standIns.migrationBefore = before
}

// JudgeAgain has the next pass look at a unit's rollout, if it has one.
func (ro *Controller) JudgeAgain(name unit.Name) {
	if r := ro.byFamily[rolling.FamilyOf(name)]; r != nil {
		r.changed = true
	}
}

// Judge is [rolling.Judge] for a copy with a current report, with all that its release allows it.
func (ro *Controller) Judge(u *state.Unit, id registry.MachineID, watched, ends bool) (rolling.State, string) {
	return ro.standIns.judgeCopy(u, id, watched, ends)
}

// judgeCopy is [Controller.Judge], also for a stand-in.
func (ss *standIns) judgeCopy(u *state.Unit, id registry.MachineID, watched, ends bool) (rolling.State, string) {
	migration := func() rolling.Migration { return ss.migrationBefore(u) }
	return rolling.Excuse(ss.Files.Report(u, id), migration, func(o *registry.Observed) (rolling.State, string) {
		return rolling.JudgeRetrying(u.Assigned.At(id).Assignment, o, watched, ends, ss.Files.RetriesOf(u))
	})
}
