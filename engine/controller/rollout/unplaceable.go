package rollout

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A new version that no machine takes must not stop the one that runs. The unit keeps its
// assignment, and the rollout fails unless a machine takes the version soon.

// roomTimeout is how long a new version may wait for units that are still stopping on a
// machine that would take it. systemd gives a stop 90 seconds by default.
const roomTimeout = 2 * time.Minute

// obstacle is why a unit can't be placed with its new version.
type obstacle struct {
	why        string
	generation uint64
	timeout    time.Duration
	since      time.Time // zero until the rollout has seen it
}

// NoteObstacle remembers whether a unit in a rollout was found unplaceable. It returns true if so:
// then nothing is to be written about the unit. Without a rollout there is no version to go back
// to, and the new one stays pending.
func (ro *Controller) NoteObstacle(d placement.Decision) bool {
	if len(ro.byFamily) == 0 {
		return false
	}
	r := ro.byFamily[rolling.FamilyOf(d.Unit)]
	if r == nil {
		return false
	}
	u := ro.Records.Unit(d.Unit)
	if !d.Unplaceable || rolling.PhaseOf(u.Record) != rolling.Forward {
		delete(r.obstacles, u.Name)
		return false
	}
	now := obstacle{why: ro.Cluster.Explain(d.Refusals), generation: u.Record.Generation, timeout: rolling.FailingTimeout}
	if ro.Cluster.RoomIsComing(d.Refusals) {
		now.timeout = roomTimeout
	}
	if was := r.obstacles[u.Name]; was.generation == now.generation && was.timeout == now.timeout {
		now.since = was.since
	}
	if r.obstacles[u.Name] = now; now.since.IsZero() {
		r.due = time.Unix(0, 0) // at once, for its time to begin
	}
	return true
}

// Updating says that a unit is placed by a new file, and should go on as it is if no machine takes
// that. changed says that its machines have not been told of the file.
func (ro *Controller) Updating(u *state.Unit, file unit.Hash, changed bool) bool {
	if before := u.Record.GetRollout().GetBefore().GetFile(); before != "" && rolling.PhaseOf(u.Record) == rolling.Forward {
		// A unit may return to the file before while its machines run a version that has not settled.
		isNew := before != u.Record.File || changed
		return isNew && string(file) == u.Record.File
	}
	return changed && ro.Machines.HoldsAnywhere(u, func(a *registry.Assignment, o *registry.Observed) bool {
		if a.Target != max(u.Record.Target, registry.Target_LOADED) {
			return false // it is to be started or stopped
		}
		required, _ := ro.Cluster.IsRequired(u.Name) // as a timer's service is, also between its runs
		return required || o.Serves()
	})
}

// judgeObstacle fails a group whose unit has found no machine for too long.
func (r *familyState) judgeObstacle(g *group, u *state.Unit, now time.Time) {
	o, blocked := r.obstacles[u.Name]
	if !blocked || o.generation != u.Record.Generation {
		delete(r.obstacles, u.Name)
		return
	}
	if g.obstructed = true; o.since.IsZero() {
		o.since = now
		r.obstacles[u.Name] = o
	}
	if until := o.since.Add(o.timeout); now.Before(until) {
		r.due = state.Earlier(r.due, until)
	} else if g.verdict == nil {
		g.unplaceable = &registry.RolloutFailure{Unit: string(u.Name), Cause: registry.ReasonNoMachine + o.why, Unplaceable: true}
	}
}

// runsEarlierVersion says that a job is still at work with the version before, because no machine
// has taken the new one.
func (ro *Controller) runsEarlierVersion(u *state.Unit, before *registry.UnitVersion) bool {
	for _, a := range u.Assigned.All() {
		if a.GetTarget() == registry.Target_LAUNCHED && a.Generation < u.Record.Generation && ro.Files.Alike(a.File, before.File) {
			return true
		}
	}
	return false
}
