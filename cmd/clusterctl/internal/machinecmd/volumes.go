package machinecmd

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/backoff"
)

// awaitVolumes returns once the drained machines hold no volume with a standby, as of an unloaded
// unit, or these can't leave.
func (d *drain) awaitVolumes(ctx context.Context, client *api.Client) error {
	for lastMoving := time.Now(); ; {
		list, _ := client.Volumes(ctx) // the oldest control machines know of no volumes
		var names []string
		for _, v := range list.Volumes {
			if _, drained := d.from[v.Machine]; !drained || v.Replication == nil || v.Replication.Wanted < 2 {
				continue
			}
			names = append(names, v.Name)
			if slices.ContainsFunc(v.Replication.Standbys, func(s api.Standby) bool { return s.Machine == v.Replication.MovingTo && s.Problem == "" }) {
				lastMoving = time.Now()
			}
		}
		if len(names) > 0 && time.Since(lastMoving) > stuckAfter {
			d.p.Warn("no standby can take over volume " + strings.Join(names, ", ") + "; see clusterctl volume problems")
			return nil
		}
		if len(names) == 0 || !backoff.Sleep(ctx, stuckAfter/10) {
			return ctx.Err()
		}
	}
}
