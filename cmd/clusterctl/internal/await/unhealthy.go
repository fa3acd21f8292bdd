package await

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/unit"
)

// checkChanged looks for faults with which the engine ends a release as good.
func (w *waiter) checkChanged(ctx context.Context, client *api.Client) error {
	if len(w.release.Changes) == 0 {
		return nil
	}
	units, _ := cli.Lookup(ctx, client, w.release.Changes) // status reports them, too
	if w.release.Release.ComposeFile != "" {
		w.warnOfUnhealthy(units)
	}
	for _, name := range w.release.Changes {
		if slices.ContainsFunc(units[name].States, func(s api.UnitState) bool { return s.ListenerOverdue }) {
			return cli.Failure(api.ExitFailed, "%s %s: %s; it was not rolled back, since it may still be migrating",
				w.verb, name, deploy.ListenerOverdue)
		}
	}
	return nil
}

// warnOfUnhealthy names the compose services with which a release is good although their checks fail.
func (w *waiter) warnOfUnhealthy(units map[unit.Name]api.Unit) {
	checkFails := func(s api.UnitState) bool { return s.Health == "unhealthy" || s.HealthReason != "" }
	for _, name := range w.release.Changes {
		states := units[name].States
		if i := slices.IndexFunc(states, checkFails); i >= 0 {
			w.p.Note("clusterctl: warning: %s runs, but its healthcheck fails: %s; until it has passed once, it guards no update", name, states[i].HealthReason)
		}
	}
}
