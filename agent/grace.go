package agent

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// No health check passes while a program migrates its data, and "unhealthy" would roll it back
// half-way. So a run with data that does not listen when its check gives up is reported as starting,
// with the check's reason, until the check passes or [hook.MigrationMax] is over. Listening does not end
// that grace period, since the health stays as it is until the next check.

// graceInterval is how soon the end of a grace period is reported.
const graceInterval = 5 * time.Second

// Program is what only a unit's container shows, and not its file.
type Program struct {
	Listens      bool // it is known to accept connections from outside
	HasImageData bool // it has an implicit volume
}

// grace is the grace period of a unit's present run.
type grace struct {
	end        time.Time // zero: the run has none
	wasHealthy bool      // its check has passed before it failed
}

// after returns the grace period after a change of health.
func (g grace) after(was, is Health) grace {
	if is.Status != "unhealthy" {
		return grace{}
	}
	g.wasHealthy = g.wasHealthy || was.Status == "healthy"
	return g
}

// graces grants and ends grace periods. Only the loop uses it.
type graces struct{ agent *Agent }

// reportHealth completes the health in a unit's report.
func (gs graces) reportHealth(u unit.Name, m *managed, o *registry.Observed, route hook.Route) {
	a := gs.agent
	// Checks may lag behind the service manager, and still have the last run's health, or none.
	if route.Container != "" && a.CheckOf != nil {
		h := a.CheckOf(route.Container)
		o.Health = h.Status
		o.HealthReason = h.Why
	}
	gs.report(u, m, o, route.Backend)
	hook.Each(a.hooks, func(c hook.Checker) { c.AddHealth(u, o) })
}

// report changes the health of a run in its grace period. backend is nil for a unit without a route.
func (gs graces) report(u unit.Name, m *managed, o *registry.Observed, backend *registry.Backend) {
	if o.Health != "unhealthy" {
		return
	}
	end := m.state.MainStart.Add(hook.MigrationMax)
	wasHealthy := m.grace.wasHealthy || gs.agent.health[u].Status == "healthy" // the watch may lag
	if wasHealthy || !time.Now().Before(end) {
		m.grace.end = time.Time{}
		return
	}
	if m.grace.end.Equal(end) || gs.mayMigrate(u, m, backend) {
		m.grace.end = end
		o.Health = "starting"
	}
}

// mayMigrate says that a unit has data, and does not listen yet.
func (gs graces) mayMigrate(u unit.Name, m *managed, backend *registry.Backend) bool {
	if backend != nil {
		return backend.InGrace
	}
	f, err := unit.Parse(string(u), m.state.File)
	parsed := hook.Unit{Name: u, Loaded: container.Loaded{File: f}}
	var program Program
	if gs.agent.ProgramOf != nil {
		program = gs.agent.ProgramOf(u)
	}
	hasData := program.HasImageData || err == nil && parsed.MayHaveData()
	return hasData && !program.Listens
}

// watch reports the end of a grace period, which no event announces. It polls until the given time,
// because a restarted agent learns of the health before it knows the run.
func (gs graces) watch(ctx context.Context, u unit.Name, until time.Time) {
	a := gs.agent
	look := func() {
		if m := a.units[u]; m != nil && !m.grace.end.IsZero() {
			a.publish(u, m)
		}
		if a.health[u].Status == "unhealthy" && time.Now().Before(until) {
			gs.watch(ctx, u, until)
		}
	}
	time.AfterFunc(graceInterval, func() { a.post(ctx, look) })
}
