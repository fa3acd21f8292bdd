package release

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/unit"
)

// stoppingOf needs the member's pace.
func (rs *Controller) stoppingOf(m *steps.Member, u *state.Unit) (s steps.Stopping) {
	if !runsProgram(m.Name) {
		return s
	}
	s.NewCode = m.Want.GetTarget() >= registry.Target_LOADED && (m.Job || rs.changesCode(m))
	s.Stopped = true
	for id, a := range u.Assigned.All() {
		o := u.Observed.At(id)
		carriedOut := o.GetGeneration() >= u.Record.GetRelease().GetGeneration() && o.GetReason() == ""
		s.Stopped = s.Stopped && carriedOut
		s.Pooled = s.Pooled || len(a.GetPooled()) > 0
	}
	s.Overlap = s.Pooled && (rs.rollouts.StartsFirst(u) || rs.Cluster.IsGlobal(u.Name))
	return s
}

// runsProgram is false for the units that write no data themselves.
func runsProgram(name unit.Name) bool {
	return !name.IsTemplate() && !unit.MakesVolume(name) && !strings.HasSuffix(name.Prefix(), "-network")
}

func (rs *Controller) changesCode(m *steps.Member) bool {
	if m.Before == nil {
		return true
	}
	old := m.Before.Version
	next := m.Want.Version
	for image, digest := range next.Images {
		if old.Images[image] != digest {
			return true
		}
	}
	return !rs.Files.Alike(old.File, next.File)
}

// noteStops returns the change that names further units as stopped before any new code ran.
func (r *releaseState) noteStops(names []string) state.Change {
	record := proto.CloneOf(r.record)
	next := apps.Latest(record)
	next.StoppedFirst = append(next.StoppedFirst, names...)
	c := state.Change{Note: "units have stopped before any new version ran", Reason: strings.Join(names, ", ")}
	c.Put(registry.SetKey(r.Set), record, r.modified)
	return c
}

// readStakes parses the texts of a release that goes back, once. A good release never pays for that.
func (rs *Controller) readStakes(r *releaseState) {
	if r.hasStakes || r.Phase != registry.ReleasePhase_RELEASE_BACK {
		return
	}
	r.hasStakes = true
	content := &registry.ReleaseContent{}
	for _, s := range r.Steps {
		content.Steps = append(content.Steps, s.ReleaseStep)
	}
	for name, stake := range apps.Stakes(content, rs.Records.Text) {
		stake.HasData = stake.HasData || len(stake.OldImages) > 0 && len(rs.Cluster.ImplicitVolumesOf(name)) > 0
		r.members[name].Stake = stake
	}
}

// noteData adds to the record of a release that has gone back what it leaves of units with data.
func (rs *Controller) noteData(r *releaseState, d steps.Decision, next *registry.Release) {
	if r.Phase != registry.ReleasePhase_RELEASE_BACK || r.RestoresData() {
		return
	}
	next.Kept = d.Kept[:min(len(d.Kept), steps.NamedMax)]
	failed := r.members[unit.Name(r.Failure.GetUnit())]
	// Going back from an earlier release's texts is no downgrade: the attempt itself was one.
	earlier := r.newestGood(func(good *registry.Release) bool {
		return good.Number == r.BackTo || r.BackTo == 0 && good.Digest == r.Digest
	})
	if earlier != 0 && len(d.Kept) == 0 {
		if failed != nil && failed.Pooled && !r.Failure.Unplaceable {
			next.DataBackTo = earlier
		}
		return
	}
	next.Downgrades = d.Downgrades[:min(len(d.Downgrades), steps.NamedMax)]
	keepsPlainData := slices.ContainsFunc(d.Kept, func(name string) bool {
		m := r.members[unit.Name(name)]
		return m.HasData && runsProgram(m.Name) && !m.Pooled
	})
	if len(d.Kept)+len(d.Downgrades) > 0 && !keepsPlainData && len(rs.volumes.OfSet(r.Set)) > 0 {
		next.DataBackTo = r.newestGood(func(*registry.Release) bool { return true })
	}
}

// newestGood returns the number of the set's newest good release that fits; 0: none.
func (r *releaseState) newestGood(fits func(*registry.Release) bool) uint64 {
	for _, earlier := range r.record.Releases {
		if earlier.Phase == registry.ReleasePhase_RELEASE_GOOD && fits(earlier) {
			return earlier.Number
		}
	}
	return 0
}
