package release

import (
	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Rollouts is what releases need of the controller that replaces running copies.
type Rollouts interface {
	instanceJudge
	Hold(name unit.Name, held bool)
	StartsFirst(u *state.Unit) bool
	HasTrustedStandIn(u *state.Unit) bool
	Stalled(name unit.Name) string
}

// paceOf returns how early a member, and those after it, may begin.
func (rs *Controller) paceOf(m *steps.Member, u *state.Unit) (p steps.Pace) {
	if m.Want == nil {
		return p
	}
	files, file := releaseFiles{rs.State}, m.Want.GetVersion().GetFile()
	p.Job = !m.Want.Finished && (files.IsJob(m.Name, file) || files.Remains(m.Name, file))
	if m.Before == nil || u.Record.GetTarget() != registry.Target_LAUNCHED {
		return p
	}
	p.ReplicaOf = rs.Cluster.Unit(m.Name).ReplicaOf
	p.NewText = !files.Alike(m.Before.GetVersion().GetFile(), file)
	p.Known = u.Record.File == file && registry.ComesBack(u.Record)
	instances, trusted := 0, 0
	for id, a := range u.Assigned.All() {
		if !a.Live() || a.ForIngress || rs.isDead(id) {
			continue
		}
		instances++
		judged, _ := rs.ofInstance(u, id, true)
		if judged != steps.Done && isDown(u.Observed.At(id).Observed) {
			p.Down = true
		}
		if judged == steps.Healthy && rs.Files.IsTrusted(u, id) {
			trusted++
		}
	}
	p.Trusted = trusted > 0 && trusted == instances
	p.Tried = trusted > 0 || rs.rollouts.HasTrustedStandIn(u)
	p.Spare = p.Trusted && (instances > 1 || rs.rollouts.StartsFirst(u))
	return p
}

// isDown believes only a check that a crashed copy has recovered: a run's first report may lack its health.
func isDown(o *registry.Observed) bool {
	return o == nil || !o.Serves() || o.Restarts > 0 && o.Health == ""
}

// hold makes these the units whose rollouts a release holds.
func (rs *Controller) hold(set string, names []unit.Name) {
	held := make(map[unit.Name]bool, len(names))
	for _, name := range names {
		held[name] = true
		rs.rollouts.Hold(name, true)
	}
	for name := range rs.held[set] {
		rs.rollouts.Hold(name, held[name])
	}
	if rs.held[set] = held; len(held) == 0 {
		delete(rs.held, set)
	}
}
