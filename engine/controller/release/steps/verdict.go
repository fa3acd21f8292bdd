package steps

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/engine/controller/rollout/rolling"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Front is an instance with a route that the release leaves running, while it updates other services.
type Front struct {
	Name    unit.Name
	Machine registry.MachineID
	Watch   registry.WatchState
	Why     string // its checks fail
	Unknown string // why they can't tell whether it works
}

// UpdatesService says that the release has begun to replace a running service.
func (r *Release) UpdatesService() bool {
	return slices.ContainsFunc(r.members(), func(m *Member) bool {
		isTaken := r.at(m, registry.ReleaseStage_STAGE_TAKEN)
		isRunningService := m.ranBefore() && !m.Job
		isRestarted := m.Watch > 0 || r.isUpdating(m)
		return isTaken && isRunningService && isRestarted
	})
}

// judgeFronts takes the release back if it has broken a route, and no service is still starting. While a route is
// in doubt, no update goes beyond its first instance. After a migration, though, the old instances may be the cause.
func (p *pass) judgeFronts() {
	if len(p.Fronts) == 0 {
		return
	}
	hasMigrated := slices.ContainsFunc(p.Steps, func(s Step) bool { return s.AwaitedJob })
	mayRecover := hasMigrated && p.seen[working]
	for _, f := range p.Fronts {
		p.watching = p.watching || f.Watch.Withholds()
		if f.Watch.Alarms() && f.Why != "" && !hasMigrated {
			p.Held = append(p.Held, p.updating()...)
		}
		if f.Watch == registry.WatchState_WATCH_FAILED && !mayRecover && p.over(p.lastStart, recoveryMax) {
			p.note(p.failureAt(f.Name, f.Machine, f.Why), true)
		}
	}
}

func (p *pass) failureAt(name unit.Name, machine registry.MachineID, cause string) *registry.ReleaseFailure {
	return &registry.ReleaseFailure{Unit: string(name), Machine: string(machine), Cause: cause, UnixMs: p.now.UnixMilli()}
}

// failoverMax is how long a release waits for a unit to leave its dead machine. It covers the fencing of that
// machine, and the election of a standby.
const failoverMax = 3 * time.Minute

// judgeStranded is for a unit whose only machine is dead. A version that has not settled is judged where the
// unit starts next.
func (p *pass) judgeStranded(m *Member) progress {
	isUnsettled := rolling.PhaseOf(m.Record) == rolling.Forward || m.Record.Release.Watched
	if isUnsettled && m.FailsOver && !p.over(m.Since, failoverMax) {
		return working
	}
	return passed
}

// unknown says why a release without a failure is not known to work; nil: it is.
func (p *pass) unknown() *registry.ReleaseFailure {
	hasRun := map[unit.Name]bool{}
	for _, m := range p.members() {
		hasRun[m.service()] = hasRun[m.service()] || m.State != Stranded && !m.Name.IsTemplate()
	}
	for _, m := range p.members() {
		isUnsettled := rolling.PhaseOf(m.Record) == rolling.Forward || m.Record.GetRelease().GetWatched()
		switch {
		case m.Record.GetTarget() != registry.Target_LAUNCHED || !p.at(m, registry.ReleaseStage_STAGE_TAKEN):
		case m.State == Stranded && isUnsettled && !hasRun[m.service()]:
			return p.failureAt(m.Name, "", "its machine is dead, so its new version has not settled; it is judged when it runs again")
		case m.Unknown != "":
			return p.failureAt(m.Name, m.Machine, m.Unknown)
		}
	}
	for _, f := range p.Fronts {
		if f.Unknown != "" {
			return p.failureAt(f.Name, f.Machine, f.Unknown)
		}
	}
	return nil
}

// noteOverdue fails the release for a server that still does not listen. It is not taken back, since it may
// still be migrating.
func (p *pass) noteOverdue() {
	for _, m := range p.members() {
		if m.Overdue != "" && p.at(m, registry.ReleaseStage_STAGE_TAKEN) {
			p.note(p.failureAt(m.Name, m.Machine, m.Overdue), false)
		}
	}
}

// NotAfter returns the members of other services that do not come after a member, so that it may wait for them.
func (r *Release) NotAfter(m *Member) (others []*Member) {
	isAfter := make([]bool, len(r.Steps))
	for i, s := range r.Steps {
		isAfter[i] = slices.ContainsFunc(s.After, func(earlier uint32) bool {
			return isAfter[earlier] || int(earlier) == m.step
		})
		for _, other := range s.Members {
			if !isAfter[i] && other.service() != m.service() {
				others = append(others, other)
			}
		}
	}
	return others
}

// MayBeAwaited says that a unit is to run, and that neither a health check nor a route shows it to be ready.
func (m *Member) MayBeAwaited() bool {
	showsReadiness := m.Confirmed || m.Listens
	isReady := m.State == Done || m.State == Healthy && showsReadiness
	return m.Want.GetTarget() == registry.Target_LAUNCHED && !isReady
}
