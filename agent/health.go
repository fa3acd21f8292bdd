package agent

import (
	"context"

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
			a.health[u] = h
			if h == (Health{}) {
				delete(a.health, u)
			}
			if m := a.units[u]; m != nil {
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
