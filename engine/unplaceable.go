package engine

import (
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/rollout"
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

// noteObstacle remembers whether a unit in a rollout was found unplaceable. It returns true if so:
// then nothing is to be written about the unit. Without a rollout there is no version to go back
// to, and the new one stays pending.
func (ro *rollouts) noteObstacle(d placement.Decision) bool {
	if len(ro.byFamily) == 0 {
		return false
	}
	r := ro.byFamily[rollout.FamilyOf(d.Unit)]
	if r == nil {
		return false
	}
	u := ro.records.unit(d.Unit)
	if !d.Unplaceable || rollout.PhaseOf(u.rec) != rollout.Forward {
		delete(r.obstacles, u.name)
		return false
	}
	now := obstacle{why: ro.cluster.Explain(d.Refusals), generation: u.rec.Generation, timeout: rollout.FailingTimeout}
	if ro.cluster.RoomIsComing(d.Refusals) {
		now.timeout = roomTimeout
	}
	if was := r.obstacles[u.name]; was.generation == now.generation && was.timeout == now.timeout {
		now.since = was.since
	}
	if r.obstacles[u.name] = now; now.since.IsZero() {
		r.due = time.Unix(0, 0) // at once, for its time to begin
	}
	return true
}

// updating says that a unit is placed by a new file, and should go on as it is if no machine takes
// that. changed says that its machines have not been told of the file.
func (ro *rollouts) updating(u *unitEntry, file unit.Hash, changed bool) bool {
	if before := u.rec.GetRollout().GetBefore().GetFile(); before != "" && rollout.PhaseOf(u.rec) == rollout.Forward {
		// A unit may return to the file before while its machines run a version that has not settled.
		isNew := before != u.rec.File || changed
		return isNew && string(file) == u.rec.File
	}
	return changed && ro.machines.holdsAnywhere(u, func(a *registry.Assignment, o *registry.Observed) bool {
		if a.Target != max(u.rec.Target, registry.Target_LOADED) {
			return false // it is to be started or stopped
		}
		required, _ := ro.cluster.IsRequired(u.name) // as a timer's service is, also between its runs
		return required || o.Serves()
	})
}

// judgeObstacle fails a group whose unit has found no machine for too long.
func (r *familyState) judgeObstacle(g *group, u *unitEntry, now time.Time) {
	o, blocked := r.obstacles[u.name]
	if !blocked || o.generation != u.rec.Generation {
		delete(r.obstacles, u.name)
		return
	}
	if g.obstructed = true; o.since.IsZero() {
		o.since = now
		r.obstacles[u.name] = o
	}
	if until := o.since.Add(o.timeout); now.Before(until) {
		r.due = earlier(r.due, until)
	} else if g.verdict == nil {
		g.unplaceable = &registry.RolloutFailure{Unit: string(u.name), Cause: registry.ReasonNoMachine + o.why, Unplaceable: true}
	}
}

// runsEarlierVersion says that a job is still at work with the version before, because no machine
// has taken the new one.
func (ro *rollouts) runsEarlierVersion(u *unitEntry, before *registry.UnitVersion) bool {
	for _, a := range u.assigned.all() {
		if a.GetTarget() == registry.Target_LAUNCHED && a.Generation < u.rec.Generation && ro.files.alike(a.File, before.File) {
			return true
		}
	}
	return false
}
