package steps

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// A new image may rewrite its data in a format that the old image can't read. So a release that fails
// further on keeps such a unit, with all that it needs: the set ends in a state that the release has
// passed through. Other units go back, and the release names those that may need a repair.

// downgradeWatchMax is how long a downgraded unit is watched. A program runs for a moment before it
// finds that it can't read its data.
const downgradeWatchMax = 10 * time.Second

// RestoresData says that the release is that of rollback --data. If it fails, the operation brings the
// later data back, so all units must get their later versions back.
func (r *Release) RestoresData() bool {
	return slices.ContainsFunc(r.members(), func(m *Member) bool { return m.Record.GetStoppedFor() == r.Id })
}

func (r *Release) members() (all []*Member) {
	for _, s := range r.Steps {
		all = append(all, s.Members...)
	}
	return all
}

// newVersion returns the entry of the unit's history that the release has brought; nil: there is none.
func (r *Release) newVersion(m *Member) *registry.UnitVersion {
	undone := r.at(m, registry.ReleaseStage_STAGE_UNDONE)
	for _, v := range m.Record.GetHistory() {
		if v.File == m.Want.GetVersion().GetFile() && (!undone || v.Failed != "") {
			return v
		}
	}
	return nil
}

// upgradesData says that the release gives a service with data another image.
func (r *Release) upgradesData(m *Member) bool {
	isService := m.Want.GetTarget() == registry.Target_LAUNCHED && !m.Job
	return isService && m.HasData && m.ChangesImage(m.Before.GetVersion().GetImages(), r.newVersion(m).GetImages())
}

// mayStay says that a unit has what the release wants, and is not known to fail with it. A unit whose
// machine is silent may be the very reason why its client has failed, and has its new data all the same.
func (r *Release) mayStay(m *Member) bool {
	taken := r.at(m, registry.ReleaseStage_STAGE_TAKEN)
	inherited := m.Inherited && !r.at(m, registry.ReleaseStage_STAGE_UNDONE)
	switch {
	case !m.exists() || r.foreign(m):
		return false
	case m.Want == nil: // it has stopped to make room
		return taken
	case m.State >= Failing || rolling.PhaseOf(m.Record) == rolling.Back:
		return false
	}
	return (taken || inherited) && m.Record.File == m.Want.Version.File
}

// addNeeded marks a step, and all that it comes after or requires.
func (r *Release) addNeeded(needed []bool, step int, stepOf map[unit.Name]int) {
	if needed[step] {
		return
	}
	needed[step] = true
	for _, earlier := range r.Steps[step].After {
		r.addNeeded(needed, int(earlier), stepOf)
	}
	for _, m := range r.Steps[step].Members {
		for _, name := range m.Requires {
			if other, touched := stepOf[name]; touched {
				r.addNeeded(needed, other, stepOf)
			}
		}
	}
}

// keptUnits returns the units that don't go back. One that fails later on is no longer among them.
func (r *Release) keptUnits() map[*Member]bool {
	var failed *Member
	stepOf := map[unit.Name]int{}
	for i, s := range r.Steps {
		for _, m := range s.Members {
			stepOf[m.Name] = i
			if string(m.Name) == r.Failure.GetUnit() {
				failed = m
			}
		}
	}
	if failed == nil || r.RestoresData() {
		return nil
	}
	goesBack := func(m *Member) bool { return !r.mayStay(m) || m.service() == failed.service() }
	dependencies := make([]bool, len(r.Steps))
	needed := make([]bool, len(r.Steps))
	r.addNeeded(dependencies, stepOf[failed.Name], stepOf)
	for i, s := range r.Steps {
		if dependencies[i] && slices.ContainsFunc(s.Members, r.upgradesData) && !slices.ContainsFunc(s.Members, goesBack) {
			r.addNeeded(needed, i, stepOf)
		}
	}
	kept := map[*Member]bool{}
	for i, s := range r.Steps {
		if needed[i] && !slices.ContainsFunc(s.Members, goesBack) {
			for _, m := range s.Members {
				kept[m] = true
			}
		}
	}
	return kept
}

// end ends a release whose units are back, once it is known how the units with data are doing.
func (r retreat) end(d *Decision) {
	for _, m := range r.members() {
		if r.awaitsVerdict(m, d) {
			return
		}
	}
	d.Phase = registry.ReleasePhase_RELEASE_ROLLED_BACK
	for _, m := range r.members() {
		if r.kept[m] && m.Want != nil && !m.Name.IsTemplate() {
			d.Phase = registry.ReleasePhase_RELEASE_FAILED
			d.Kept = append(d.Kept, string(m.Name))
		}
	}
	d.Downgrades = r.downgrades()
}

func (r retreat) awaitsVerdict(m *Member, d *Decision) bool {
	if r.kept[m] { // its rollout may still take it back
		return r.hasRollout(m) && (m.State == Healthy || m.State == Busy)
	}
	if !r.at(m, registry.ReleaseStage_STAGE_UNDONE) || m.State != Healthy || !r.upgradesData(m) {
		return false
	}
	watch := min(m.Settle, downgradeWatchMax)
	if m.Confirmed {
		watch = registry.DiesAtOnce
	}
	return !d.hasCome(m.Since.Add(watch), r.now)
}

// downgrades returns the services that are back on data which newer code may have rewritten, those
// that are down first.
func (r retreat) downgrades() []*registry.Downgrade {
	var down, up []*registry.Downgrade
	migrated := len(r.JobsRun) > 0 || len(r.kept) > 0
	for _, m := range r.members() {
		isService := m.Before.GetTarget() == registry.Target_LAUNCHED && !m.Job
		if !isService || !r.at(m, registry.ReleaseStage_STAGE_UNDONE) {
			continue
		}
		d := &registry.Downgrade{Unit: string(m.Name), Down: m.State >= Failing, Plain: m.HasData && !m.Pooled}
		d.Version = r.newVersion(m).GetNumber()
		switch {
		case d.Down && (m.HasData || migrated):
			down = append(down, d)
		case r.upgradesData(m) || len(r.JobsRun) > 0:
			up = append(up, d)
		}
	}
	return append(down, up...)
}
