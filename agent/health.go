package agent

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// Health is what the check of a unit's container says.
type Health struct {
	Status string // starting, healthy, unhealthy; empty: it has no check, or doesn't run
	Why    string // what made it unhealthy
}

// watchHealth records the health of units' containers, and tells the cluster what
// changes. Only the loop waits for that, and checks wait for nobody.
func (a *Agent) watchHealth(ctx context.Context) {
	if a.Checks == nil {
		return
	}
	a.Checks(ctx, func(u unit.Name, h Health) {
		a.post(ctx, func() {
			was := a.health[u]
			if h.Status == "unhealthy" {
				graces{a}.watch(ctx, u, time.Now().Add(hook.MigrationMax))
			}
			a.health[u] = h
			if h == (Health{}) {
				delete(a.health, u)
			}
			if m := a.units[u]; m != nil {
				m.grace = m.grace.after(was, h)
				a.publish(u, m)
			}
		})
	})
}

// awaitChecks comes before the first reports. After a restart of clusterd, they would otherwise lack
// the health of running containers, and an unhealthy unit would count as serving.
func awaitChecks(ctx context.Context, listed <-chan struct{}) {
	if listed == nil {
		return
	}
	select {
	case <-listed:
	case <-ctx.Done():
	}
}

// watchOf is how long the run in a report is watched; zero for one of an earlier generation.
func (m *managed) watchOf(o *registry.Observed) time.Duration {
	if m.want == nil || m.want.Generation != o.Generation {
		return 0
	}
	return m.want.Watch
}

// awaitsWatch says that a routed run is to be watched, but that the steps of its start have not ended. It
// may listen already, and would get visitors before its first probes.
func (m *managed) awaitsWatch(o *registry.Observed, e entry) bool {
	if m.want == nil || m.want.Watch == 0 || o.Backend == nil {
		return false
	}
	return e.Begun == m.want.Generation && o.Generation != m.want.Generation
}
