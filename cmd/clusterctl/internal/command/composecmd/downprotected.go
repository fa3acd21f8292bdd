package composecmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/volumecmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
)

// volumeRemoval is what down does to volumes.
type volumeRemoval struct{ isAsked, allowNoBackup bool }

// protect comes before the first of down's steps. It settles all protections that these end, and makes
// the last backups.
func (c *command) protect(ctx context.Context, d *deployed, services []string, volumes volumeRemoval, dry bool) error {
	var doomed []api.Volume
	if volumes.isAsked {
		// A volume that can't be judged is not deleted either, and its removal reports why.
		_ = d.eachOwnVolume(ctx, services, func(string, string, ...any) {}, func(v api.Volume) error {
			doomed = append(doomed, v)
			return nil
		})
	}
	losses := d.lossesOfDown(ctx, services, doomed)
	var backedUp []string
	if !volumes.allowNoBackup {
		backedUp = volumecmd.WithBackups(doomed)
	}
	if dry {
		fmt.Fprint(c.p.Stdout, c.p.ProtectionLines(api.DryRun{Unprotects: losses}))
		volumecmd.PrintLastBackups(c.p, backedUp)
		return nil
	}
	if err := c.p.AgreeTo(ctx, losses); err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	if len(backedUp) == 0 {
		return nil
	}
	return c.backUpLast(ctx, d, services, backedUp)
}

// lossesOfDown returns the protections that end with some services and volumes; nil if none does.
func (d *deployed) lossesOfDown(ctx context.Context, services []string, doomed []api.Volume) *api.Unprotection {
	var request api.Apply
	for _, u := range d.unitsOf(d.withRest(services)) {
		request.Changes = append(request.Changes, api.Change{Name: u.Name, Target: api.TargetGone})
	}
	var found *api.Unprotection
	if len(request.Changes) > 0 {
		// The destruction reports its own refusals. It may pass as a whole set, which this request is not.
		checked, _ := d.client.DryRunApply(ctx, request)
		found = checked.Unprotects
	}
	deletions := unprotect.Judge(unprotect.Change{Deleted: doomed})
	if len(deletions) == 0 {
		return found
	}
	if found == nil {
		found = &api.Unprotection{}
	}
	found.Losses = append(found.Losses, deletions...)
	return found
}

// backUpLast stops the services, and backs up the volumes that are about to be deleted. After a failure
// the services still exist, so they can be started again.
func (c *command) backUpLast(ctx context.Context, d *deployed, services, volumes []string) error {
	for _, stage := range slices.Backward(d.stages(services)) {
		if err := c.stop(ctx, d, stage); err != nil {
			return err
		}
	}
	if err := volumecmd.BackUpLast(ctx, c.p, d.client, volumes); err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	return nil
}

// withRest adds the units of no service, such as networks, if the whole project goes.
func (d *deployed) withRest(services []string) []string {
	stays := func(name string) bool { return !slices.Contains(services, name) }
	if len(d.request.Services) > 0 || slices.ContainsFunc(d.services(), stays) {
		return services
	}
	return append(slices.Clip(services), "")
}
