package steps

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// stray reports whether a superseded release has added the unit, and this one lacks it. It has no
// place in the order, so it goes last.
func (m *Member) stray() bool { return m.Before == nil && m.Want == nil }

// stopped reports whether the unit was taken off its machine, and has to start again.
func (m *Member) stopped() bool {
	return m.Record.GetTarget() == registry.Target_INACTIVE && m.Before.GetTarget() > registry.Target_INACTIVE
}

// retreat is one look at the steps of a release that goes back.
type retreat struct {
	*Release
	now time.Time
	// stuck are the families whose previous version doesn't work either. Waiting for them would not
	// help, and MinAvailable= may keep their other instances from ever having their turn.
	stuck map[unit.Name]bool
	kept  map[*Member]bool // see keptUnits
}

func (r *Release) retreat(now time.Time) retreat {
	return retreat{r, now, r.stuckAt(registry.ReleaseStage_STAGE_UNDONE), r.keptUnits()}
}

// stuckAt returns the families with a unit that has reached a stage, and doesn't work.
func (r *Release) stuckAt(stage registry.ReleaseStage) map[unit.Name]bool {
	stuck := map[unit.Name]bool{}
	for _, s := range r.Steps {
		for _, m := range s.Members {
			if m.State >= Unplaced && r.at(m, stage) {
				stuck[rolling.FamilyOf(m.Name)] = true
			}
		}
	}
	return stuck
}

// back undoes each step once those after it are undone.
func (r retreat) back() (d Decision) {
	held, over, awaitsRoom := r.afterRecovering(), true, false
	for _, m := range r.members() {
		if r.hasRollout(m) && !r.kept[m] {
			d.Held = append(d.Held, m.Name)
		}
	}
	if len(r.sparedUnits(&d, r.now)) > 0 {
		return d
	}
	var room Decision // strays may hold what a stopped unit needs
	hasRoom := r.undoAll(&room, func(m *Member) bool { return m.stray() && !m.extra })
	for i := len(r.Steps) - 1; i >= 0; i-- {
		s := &r.Steps[i]
		waits := !held[i] && !hasRoom && slices.ContainsFunc(s.Members, (*Member).stopped)
		if awaitsRoom = awaitsRoom || waits; held[i] || waits || !r.undoStep(s, &d) {
			over = false
			for _, earlier := range s.After {
				held[earlier] = true
			}
		}
	}
	if awaitsRoom {
		d.Writes = append(d.Writes, room.Writes...)
	}
	if over && r.undoAll(&d, (*Member).stray) {
		r.end(&d)
	}
	return d
}

// afterRecovering says of each step whether it comes after a unit that its own rollout is still
// taking back. Such a step waits: its units serve, but might not start without that one.
func (r retreat) afterRecovering() []bool {
	after, recovers := make([]bool, len(r.Steps)), make([]bool, len(r.Steps))
	failing := r.stuckAt(registry.ReleaseStage_STAGE_TAKEN)
	for i, s := range r.Steps {
		for _, earlier := range s.After {
			after[i] = after[i] || after[earlier] || recovers[earlier]
		}
		recovers[i] = slices.ContainsFunc(s.Members, func(m *Member) bool {
			takenBack := r.at(m, registry.ReleaseStage_STAGE_TAKEN) && rolling.PhaseOf(m.Record) == rolling.Back
			return takenBack && m.State == Busy && !failing[rolling.FamilyOf(m.Name)]
		})
	}
	return after
}

// undoStep takes a step back. Extra instances go last, since MinAvailable= has counted on them.
func (r retreat) undoStep(s *Step, d *Decision) (over bool) {
	return r.undo(s, d, func(m *Member) bool { return !m.stray() && !m.extra }) &&
		r.undo(s, d, func(m *Member) bool { return !m.stray() && m.extra })
}

// undoAll is undo for all steps at once.
func (r retreat) undoAll(d *Decision, which func(*Member) bool) (over bool) {
	over = true
	for i := range r.Steps {
		over = r.undo(&r.Steps[i], d, which) && over
	}
	return over
}

// undo adds the writes that take some units of a step back, and reports whether they are back.
func (r retreat) undo(s *Step, d *Decision, which func(*Member) bool) (over bool) {
	writes, busy := len(d.Writes), false
	for _, m := range s.Members {
		switch {
		case !which(m), r.kept[m]:
		case r.awaitsOwnJob(m, d):
			busy = true
		case r.at(m, registry.ReleaseStage_STAGE_UNDONE):
			busy = busy || m.State == Busy && !r.stuck[rolling.FamilyOf(m.Name)]
			// The replica before it may be the last that serves, and a run's first report may lack its health.
			if m.ReplicaOf != "" && m.State == Healthy && !d.hasCome(m.Since.Add(registry.DiesAtOnce), r.now) {
				busy = true
			}
		case m.exists() && !r.foreign(m) && !r.replaced(m) && (m.Inherited || m.Record.Release.GetId() == r.Id):
			d.Writes = append(d.Writes, Write{Undo, m, s})
		}
	}
	return len(d.Writes) == writes && !busy
}
