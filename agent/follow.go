package agent

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// follow keeps the agent's copy of its assignments. It calls stop when that can't
// go on: the machine was removed, or the registry restored.
func (a *Agent) follow(ctx context.Context, stop context.CancelCauseFunc) {
	assignments, cluster := registry.Prefix(registry.AssignmentsOf(a.ID)), registry.Single(registry.ClusterKey)
	reboot := registry.Single(registry.RebootKey(a.ID))
	ranges := []registry.Range{cluster, assignments, reboot}
	for _, own := range []string{registry.MachineKey(a.ID), registry.AliveKey(a.ID), registry.AwayKey(a.ID)} {
		ranges = append(ranges, registry.Single(own))
	}
	handle := func(r registry.Range, records []registry.Event) {
		for _, e := range records {
			switch r {
			case assignments:
				a.handleAssignment(e)
			case cluster:
				a.handleClusterRecord(e)
			case reboot:
				a.rebooter.handleOrder(e, a.frozen == "")
			default:
				a.presence.handleRecord(e)
			}
		}
	}
	// No watch begins until all ranges are listed.
	slowList := time.AfterFunc(a.LeaseTTL, a.presence.staleness.noteLag)
	defer slowList.Stop()
	err := registry.Follow(ctx, a.Store, ranges, registry.Following{
		Snapshot: func(r registry.Range, p registry.Part) {
			if p.Last && r == ranges[len(ranges)-1] {
				slowList.Stop()
			}
			var events []registry.Event
			for _, rec := range p.Records {
				events = append(events, registry.Event{Record: rec})
			}
			own := r != assignments && r != cluster && r != reboot
			if r == cluster && len(events) == 0 {
				events = []registry.Event{{Record: registry.Record{Key: registry.ClusterKey}, Deleted: true}}
			}
			a.post(ctx, func() {
				if !own || a.presence.hasRead.Load() { // they may have changed since
					handle(r, events)
				}
				a.synced = a.synced || r == assignments && p.Last
				a.updateFrozen(ctx)
			})
		},
		Changes: func(r registry.Range, c registry.Changes) {
			if c.Gap {
				a.presence.staleness.noteLag()
			}
			if len(c.Events) > 0 {
				a.post(ctx, func() { handle(r, c.Events); a.updateFrozen(ctx) })
			}
		},
		Audit: registry.AuditTime,
		State: func(err error) {
			a.presence.leaseWatch.followed(err == nil, time.Now())
			a.presence.staleness.noteFollowed(err == nil)
			switch {
			case errors.Is(err, registry.ErrRemoved):
				stop(err)
			case err != nil:
				a.Log.Warn("cluster store can't be followed; units stay as they are", "error", err)
			default:
				a.Log.Info("cluster store followed")
			}
		},
	}, a.Log)
	stop(err)
}

// handleClusterRecord handles the cluster's own record.
func (a *Agent) handleClusterRecord(e registry.Event) {
	before, epoch := a.cluster.frozen, a.cluster.epoch
	if a.cluster.apply(e); a.cluster.frozen == "" {
		a.epoch.Store(a.cluster.epoch)
	} else {
		a.epoch.Store(0)
	}
	if a.cluster.frozen == before {
		if a.cluster.epoch != epoch { // restored under the watches, which don't say that the reports are gone
			a.reportAgain()
		}
		return
	}
	if a.cluster.frozen != "" {
		if a.cluster.epoch != 0 || a.cluster.foreign {
			a.Log.Warn("frozen: units stay as they are", "reason", a.cluster.frozen)
		}
		return
	}
	a.reporter.forget() // the registry may be a different one now
	hook.Each(a.hooks, hook.Reporter.ReportAgain)
	if a.verified {
		a.presence.recheck()
	}
}

// reportAgain reports all units again: the leader may have deleted the reports of a
// machine that it did not know yet.
func (a *Agent) reportAgain() {
	a.reporter.forget()
	hook.Each(a.hooks, hook.Reporter.ReportAgain)
	for u := range a.units {
		a.dirty[u] = true
	}
}

// reportAbsent reports as gone the units that the registry lists on this machine but that are not
// here: otherwise a write that came late, after they were destroyed, would stay for ever.
func (a *Agent) reportAbsent(names []unit.Name) {
	for _, u := range names {
		if a.frozen == "" && a.units[u] == nil {
			a.reporter.set(u, &registry.Observed{Gone: true}, false)
		}
	}
}

// updateFrozen decides whether anything may be done now, and looks at all units again
// when that changed.
func (a *Agent) updateFrozen(ctx context.Context) {
	frozen := ""
	switch {
	case !a.synced:
		frozen = "the cluster store was not read yet"
	case a.cluster.foreign:
		frozen = "frozen: " + a.cluster.frozen
	case !a.verified:
		a.admitOnce.Do(func() { close(a.admitted) })
		frozen = "the machine's identity was not verified yet"
	case a.cluster.frozen != "":
		frozen = "frozen: " + a.cluster.frozen
	}
	if frozen == a.frozen {
		return
	}
	a.frozen = frozen
	if a.rebooter.ordered {
		a.rebooter.passOn(frozen == "")
	}
	for u := range a.units {
		a.dirty[u] = true
	}
}

// handleAssignment handles one assignment's change.
func (a *Agent) handleAssignment(e registry.Event) {
	_, u, ok := registry.CutMachineUnit(strings.TrimPrefix(e.Key, registry.AssignmentsPrefix))
	if name, err := unit.ParseName(string(u)); !ok || err != nil || name != u {
		a.Log.Warn("assignment ignored: its key names no unit", "key", e.Key)
		return
	}
	m := a.units[u]
	if m == nil {
		m = &managed{}
		a.units[u] = m
	}
	a.dirty[u] = true
	m.broken, m.retry = "", 0
	ended := e.Deleted || m.placed != a.cluster.since(e.Created)
	if ended && m.want != nil && m.want.Target == registry.Target_GONE {
		// The leader has deleted the report with the assignment. The next one may need an equal report.
		a.reporter.set(u, nil, false)
	}
	if e.Deleted {
		if m.gone {
			a.timers.schedules.Forget(u)
		}
		if m.working && m.planned.Target != registry.Target_GONE {
			m.cancel() // a hook may be waiting for what has gone elsewhere with the unit
		}
		m.want, m.gone = nil, false
		delete(a.finishedBeforeBoot, u) // a new unit of that name counts from 1 again
		return
	}
	r, err := registry.Decode[registry.Assignment](e.Record)
	if err != nil {
		a.Log.Warn("assignment not readable; the unit stays as it is", "unit", u, "error", err)
		m.want, m.broken = nil, err.Error()
		return
	}
	want := Desired{
		File: unit.Hash(r.File), Target: r.Target, Generation: r.Generation, Restart: r.RestartGeneration,
		AllowUnknown: r.AllowUnknown, VerifiedBy: r.VerifiedBy,
		Secrets: hook.RevisionsOf(r.Secrets), Reload: r.ReloadGeneration, TimerMoves: r.TimerMoves,
		Images: digestList(r.Images), Origin: registry.Origin(r.Origin),
		Pooled: strings.Join(r.Pooled, " "), Fenced: r.Fenced,
		ClosesPorts: r.ClosesPorts, GuardedPorts: hook.PortsOf(r.GuardedPorts),
		Carries: r.Carry != nil, SparesRun: r.SparesRun,
		Held: r.Order != nil && r.Order.ClearedFor != a.Incarnation,

		KeptHostName: r.KeptHostName, Recreate: r.RecreateGeneration,
		StopSnapshot: r.StopSnapshot, VolumeSeries: r.VolumeSeries,
		Watch: time.Duration(r.WatchMs) * time.Millisecond,
	}
	a.timers.track(u, r)
	if m.want == nil || !m.want.same(want) {
		m.gone = false
		m.reason = registry.Reason{}
		m.timings.waitingSince = time.Time{}
		m.tried = 0
		m.worked = false
	}
	m.want, m.placed = &want, a.cluster.since(e.Created)
	if m.working && !m.planned.same(want) {
		m.cancel() // its steps no longer lead where they should
	}
}

func (a *Agent) hasAssignments() bool {
	for _, m := range a.units {
		if m.want != nil {
			return true
		}
	}
	return false
}
