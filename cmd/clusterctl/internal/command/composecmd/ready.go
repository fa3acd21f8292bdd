package composecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
)

// crashingMax is how long a service may keep crashing, as it does until its database listens.
const crashingMax = 90 * time.Second

// awaitHealth waits until the services stay up, and no health check is still starting. A limit of 0 is none.
func (c *command) awaitHealth(ctx context.Context, d *deployed, services []string, began time.Time, limit time.Duration) error {
	released := time.Now()
	return c.poll(ctx, d, func(now *deployed) (done bool, err error) {
		done = true
		for _, r := range now.replicas(services...) {
			why, final := r.unready(released, time.Now())
			switch {
			case why == "":
			case final:
				return true, cli.Failure(api.ExitFailed, "%sthe service %s %s; see clusterctl compose logs %[2]s", d.prefix, r.service, why)
			case limit > 0 && time.Since(began) > limit:
				return true, cli.Failure(api.ExitTimeout, "%sthe service %s %s after %v; see clusterctl compose logs %[2]s", d.prefix, r.service, why, limit)
			default:
				done = false
			}
		}
		return done, nil
	})
}

// unready says why a replica is not ready, and whether waiting is of no use; empty if it is ready.
func (r replica) unready(released, now time.Time) (why string, final bool) {
	switch {
	case r.Target == api.TargetLaunched && r.state() == "exited" && r.on.Active == "failed":
		return fmt.Sprintf("has exited (%d)", r.exitCode()), true
	case r.isStopped():
	case r.state() == "restarting", await.HasJustCrashed(r.on, now):
		return "keeps restarting", now.Sub(released) > crashingMax
	case r.on.Health == "unhealthy":
		return "is unhealthy: " + r.on.HealthReason, true
	case r.on.Health == "starting":
		return "is not healthy", false
	}
	return "", false
}
