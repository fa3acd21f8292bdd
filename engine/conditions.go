package engine

import (
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/release"
	"github.com/clusterd/clusterd/engine/rollout"
	"github.com/clusterd/clusterd/registry"
)

// conditions tells a release how its units are doing.
type conditions struct {
	cluster  *placement.Cluster
	records  *records
	machines *machines
	files    *files
}

// of returns a unit's condition, without the time.
func (cs conditions) of(u *unitEntry) release.Condition {
	is := cs.cluster.Unit(u.name)
	c := release.Condition{State: release.Stranded, Told: true, Settle: is.Options.UpdateSettle}
	pending := u.pending != nil && u.pending.Generation >= u.rec.GetGeneration()
	launched, copies := u.rec.GetTarget() == registry.Target_LAUNCHED && !u.finished(), 0
	for id, a := range u.assigned.all() {
		if a.Assignment == nil || a.ForIngress || launched && !a.live() {
			continue
		}
		copies++
		if cs.isDead(id) && (!launched || is.OnSeveral() || u.pending != nil) {
			continue
		}
		c.Told = c.Told && (!a.live() || a.Generation >= u.rec.GetGeneration())
		if state, why := cs.ofCopy(u, id, launched); state > c.State {
			c.State, c.Why, c.Machine = state, why, id
		}
	}
	switch {
	case u.finished() && u.rec.Failure != "":
		c.State, c.Why = release.Failed, u.rec.Failure
	case launched && copies == 0 && len(cs.cluster.PlacedOn(u.name)) > 0: // in this pass; its pending record is out of date
		c.State = release.Busy
	case is.Overlay && copies == 0: // no member is placed
		c.State = release.Done
	case pending && !u.finished() && (u.pending.KeepsVersion || launched && copies == 0) && !cs.roomIsComing(u.pending):
		c.State, c.Why = release.Unplaced, u.pending.Text
	case launched && copies == 0:
		c.State = release.Busy
	case u.finished() && u.rec.Rollout.GetFailed() == "", !launched && c.State == release.Stranded:
		c.State = release.Done
	}
	return c
}

// ofCopy returns the state of a unit on one machine. A unit that is not launched only has to stop.
func (cs conditions) ofCopy(u *unitEntry, id registry.MachineID, launched bool) (release.State, string) {
	m, a, o := cs.machines.byID[id], u.assigned.at(id), u.observed.at(id)
	switch {
	case m == nil || m.known.State != placement.Ready || !cs.machines.isCurrent(id, o) || !a.live() || a.Generation < u.rec.GetGeneration():
		return release.Busy, ""
	case !launched && o.Generation < a.Generation:
		return release.Busy, ""
	case !launched:
		return release.Done, ""
	}
	ending := cs.files.endingOf(u.name, a.File)
	state, why := rollout.Judge(a.Assignment, o.Observed, true, ending != never)
	switch {
	case state == rollout.Well:
		return release.Well, ""
	case state == rollout.Finished:
		return release.Done, ""
	case ending == jobAgain && o.Active != "failed": // it tries until it succeeds
	case state == rollout.Failing && o.Active == "activating" && o.Reason == "": // not healthy yet; its start has a time limit
	case state == rollout.Failing && o.Active == "inactive" && o.Reason == "" && o.Result == "success" && rollout.PhaseOf(u.rec) == rollout.Settled:
		return release.Done, "" // it has done its work, though its file doesn't call it a job
	case state == rollout.Failing:
		return release.Failing, why
	case state == rollout.Failed:
		return release.Failed, why
	}
	return release.Busy, ""
}

func (cs conditions) roomIsComing(p *registry.Pending) bool {
	refusals := make([]placement.Refusal, len(p.Refusals))
	for i, r := range p.Refusals {
		refusals[i].Rule = r.Rule
		for _, id := range r.Machines {
			if m := cs.machines.byID[registry.MachineID(id)]; m != nil && m.known.ID != "" {
				refusals[i].Machines = append(refusals[i].Machines, m.id)
			}
		}
	}
	return cs.cluster.RoomIsComing(refusals)
}

func (cs conditions) isDead(id registry.MachineID) bool {
	m := cs.machines.byID[id]
	return m != nil && m.known.State == placement.Lost
}

// deadMachinesOf returns the dead machines that still have a copy of a unit.
func (cs conditions) deadMachinesOf(u *unitEntry) (dead []*machineEntry) {
	for _, id := range u.machines() {
		if _, assigned := u.assigned.get(id); cs.isDead(id) && (assigned || cs.cluster.IsGlobal(u.name)) {
			dead = append(dead, cs.machines.byID[id])
		}
	}
	return dead
}
