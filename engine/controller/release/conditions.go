package release

import (
	"github.com/clusterd/clusterd/engine/controller/release/steps"
	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// ConditionOf returns a unit's condition, without the time.
func (rs *Controller) ConditionOf(u *state.Unit) steps.Condition {
	is := rs.Cluster.Unit(u.Name)
	c := steps.Condition{State: steps.Stranded, Told: true, Confirmed: true, Settle: rs.SettleOf(u)}
	c.Evidence = rs.evidenceOf(u)
	c.NeverFinishes = rs.Cluster.IsGlobal(u.Name) || u.Record != nil && !rs.Files.IsJob(u)
	c.Started = rs.Machines.HoldsAnywhere(u, hasStarted)
	pending := u.Pending != nil && u.Pending.Generation >= u.Record.GetGeneration()
	launched, instances := u.Record.GetTarget() == registry.Target_LAUNCHED && !u.Finished(), 0
	for id, a := range u.Assigned.All() {
		if a.Assignment == nil || a.ForIngress || launched && !a.Live() {
			continue
		}
		instances++
		if rs.isDead(id) && (!launched || is.OnSeveral() || u.Pending != nil) {
			isFenced := a.Fenced || is.Options.Fencing == unit.FencingLease
			c.FailsOver = launched && !is.OnSeveral() && isFenced
			continue
		}
		c.Told = c.Told && (!a.Live() || a.Generation >= u.Record.GetGeneration())
		c.Confirmed = c.Confirmed && confirmsStart(u.Observed.At(id).Observed)
		c.Restarts += u.Observed.At(id).GetRestarts()
		if judged, why := rs.ofInstance(u, id, launched); judged > c.State {
			c.State, c.Why, c.Machine = judged, why, id
		}
		if judged, why := rs.installOn(u, id); judged > c.Install {
			c.Install = judged
			c.Why = why
			c.Machine = id
		}
	}
	switch {
	case rolling.PhaseOf(u.Record) == rolling.Back && rs.rollouts.Stalled(u.Name) != "":
		c.State = steps.Failing // so the failed release ends; the unit goes back when its store can spare it
		c.Why = rs.rollouts.Stalled(u.Name)
	case u.Finished() && u.Record.Failure != "":
		c.State, c.Why = steps.Failed, u.Record.Failure
	case launched && instances == 0 && len(rs.Cluster.PlacedOn(u.Name)) > 0: // in this pass; its pending record is out of date
		c.State = steps.Busy
	case is.Overlay && instances == 0: // no member is placed
		c.State = steps.Done
	case pending && !u.Finished() && (u.Pending.KeepsVersion || launched && instances == 0) && !rs.roomIsComing(u.Pending):
		c.State, c.Why = steps.Unplaced, u.Pending.Text
	case launched && instances == 0:
		c.State = steps.Busy
	case u.Finished() && u.Record.Rollout.GetFailed() == "", !launched && c.State == steps.Stranded:
		c.State = steps.Done
	}
	return c
}

// installOn returns how far a machine is with a unit that is not launched. A release waits neither for a
// silent machine, nor for the end of a job's run.
func (rs *Controller) installOn(u *state.Unit, id registry.MachineID) (steps.State, string) {
	m := rs.Machines.ByID[id]
	a := u.Assigned.At(id)
	o := u.Observed.At(id)
	isOnlyLoaded := u.Record.GetTarget() != registry.Target_LAUNCHED && a.Target == registry.Target_LOADED
	if !isOnlyLoaded || m == nil || m.Known.State != placement.Ready {
		return steps.Stranded, ""
	}
	switch cause := o.Cause(); {
	case !rs.Machines.IsCurrent(id, o):
		return steps.Busy, ""
	case cause.Kind == registry.KindRun:
		return steps.Stranded, ""
	case o.Generation < a.Generation:
		return steps.Busy, ""
	case cause.Kind == registry.KindFailure:
		return steps.Failing, cause.Text
	}
	return steps.Stranded, ""
}

func hasStarted(a *registry.Assignment, o *registry.Observed) bool {
	ran := o.Active == "active" || o.Sub == "auto-restart" || o.Restarts > 0
	return a.Target == registry.Target_LAUNCHED && ran
}

// confirmsStart distrusts a unit that was restarted: the report may have the last run's health.
func confirmsStart(o *registry.Observed) bool {
	return o.GetRestarts() == 0 && (o.GetHealth() == "healthy" || o.GetSub() == "exited")
}

// ofInstance returns the state of a unit on one machine. A unit that is not launched only has to stop.
func (rs *Controller) ofInstance(u *state.Unit, id registry.MachineID, launched bool) (steps.State, string) {
	m, a, o := rs.Machines.ByID[id], u.Assigned.At(id), u.Observed.At(id)
	switch {
	case m == nil || m.Known.State != placement.Ready || !rs.Machines.IsCurrent(id, o) || !a.Live() || a.Generation < u.Record.GetGeneration():
		return steps.Busy, ""
	case !launched && o.Generation < a.Generation:
		return steps.Busy, ""
	case !launched:
		return steps.Done, ""
	}
	ending := rs.Files.EndingOf(u.Name, a.File)
	judged, why := rs.rollouts.Judge(u, id, true, ending != state.NeverEnds)
	mark := u.Record.GetRelease()
	isNew := mark.GetWatched() && mark.Generation == u.Record.Generation // so its check guards no update yet
	switch {
	case judged == rolling.Changing && a.Order.GetFailure() != "":
		return steps.Failed, "its dependency " + a.Order.Awaited + " is unhealthy: " + a.Order.Failure
	case judged == rolling.Healthy && isNew && o.Health == "unhealthy":
		return steps.Failed, "it has never passed its healthcheck: " + o.HealthReason + "; correct that, or set healthcheck: {disable: true}"
	case judged == rolling.Healthy && isNew && o.Health == "starting":
		return steps.Busy, ""
	case judged == rolling.Healthy && o.Health == "" && rs.Files.ServiceOf(u).MustBeHealthy:
		return steps.Failing, "it has no healthcheck, but another service depends on it with service_healthy"
	case judged == rolling.Finished && rs.Files.ServiceOf(u).MustBeHealthy:
		return steps.Failing, "it has exited, but another service depends on it with service_healthy"
	case judged == rolling.Healthy:
		return steps.Healthy, ""
	case judged == rolling.Finished:
		return steps.Done, ""
	case ending == state.JobAgain && o.Active != "failed": // it tries until it succeeds
	case judged == rolling.Failing && o.Active == "activating" && o.Reason == "": // not healthy yet; its start has a time limit
	case judged == rolling.Failing && o.Active == "inactive" && o.Reason == "" && o.Result == "success" && rolling.PhaseOf(u.Record) == rolling.Settled:
		return steps.Done, "" // it has done its work, though its file doesn't call it a job
	case judged == rolling.Failing:
		return steps.Failing, why
	case judged == rolling.Failed:
		return steps.Failed, why
	}
	return steps.Busy, ""
}

func (rs *Controller) roomIsComing(p *registry.Pending) bool {
	refusals := make([]placement.Refusal, len(p.Refusals))
	for i, r := range p.Refusals {
		refusals[i].Rule = r.Rule
		for _, id := range r.Machines {
			if m := rs.Machines.ByID[registry.MachineID(id)]; m != nil && m.Known.ID != "" {
				refusals[i].Machines = append(refusals[i].Machines, m.ID)
			}
		}
	}
	return rs.Cluster.RoomIsComing(refusals)
}

func (rs *Controller) isDead(id registry.MachineID) bool {
	m := rs.Machines.ByID[id]
	return m != nil && m.Known.State == placement.Lost
}

// deadMachinesOf returns the dead machines that still have a copy of a unit.
func (rs *Controller) deadMachinesOf(u *state.Unit) (dead []*state.Machine) {
	for _, id := range u.Machines() {
		if _, assigned := u.Assigned.Get(id); rs.isDead(id) && (assigned || rs.Cluster.IsGlobal(u.Name)) {
			dead = append(dead, rs.Machines.ByID[id])
		}
	}
	return dead
}
