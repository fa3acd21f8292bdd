package await

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

// warnOfUnhealthy names the compose services with which a release is good although their checks fail.
func (w *waiter) warnOfUnhealthy(ctx context.Context, client *api.Client) {
	if w.release.Release.ComposeFile == "" || len(w.release.Changes) == 0 {
		return
	}
	units, _ := cli.Lookup(ctx, client, w.release.Changes) // status reports them, too
	checkFails := func(s api.UnitState) bool { return s.Health == "unhealthy" || s.HealthReason != "" }
	for _, name := range w.release.Changes {
		states := units[name].States
		if i := slices.IndexFunc(states, checkFails); i >= 0 {
			w.p.Note("clusterctl: warning: %s runs, but its healthcheck fails: %s; until it has passed once, it guards no update", name, states[i].HealthReason)
		}
	}
}
