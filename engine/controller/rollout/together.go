package rollout

import (
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// restartsWithDatabase says that a unit's instances get a new secret together; see Rollout.database in the record.
func restartsWithDatabase(u *state.Unit) bool {
	return rolling.PhaseOf(u.Record) == rolling.Forward && u.Record.Rollout.Database != ""
}

// noteDatabase has a group change all at once, and not before its database serves with the new secret.
func (ro *Controller) noteDatabase(r *familyState, g *group, u *state.Unit, now time.Time) {
	if !restartsWithDatabase(u) {
		return
	}
	g.Together = true
	database := ro.Records.Unit(unit.Name(u.Record.Rollout.Database))
	if rolling.PhaseOf(database.Record) != rolling.Forward {
		return
	}
	for id, a := range database.Assigned.All() {
		m := ro.Machines.ByID[id]
		mayStart := a.Live() && m != nil && m.Known.State != placement.Lost
		isReady := rolling.HasVersion(database.Record, a.Assignment) && ro.Machines.HoldsOn(database, id, isHealthy)
		if mayStart && !isReady {
			g.AwaitsDatabase = true
			r.due = state.Earlier(r.due, now.Add(doubtRecheck))
		}
	}
}

func isHealthy(_ *registry.Assignment, o *registry.Observed) bool {
	return o.State() == registry.InstanceHealthy
}
