package composecmd

import (
	"context"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/volumecmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/strict"
	"github.com/clusterd/clusterd/registry/unprotect"
)

// protect comes before the first of down's steps. It settles all protections that these end, and makes
// the last backups.
func (c *command) protect(ctx context.Context, d *deployed, services []string, withVolumes, dry bool) error {
	var doomed []api.Volume
	if withVolumes {
		// A volume that can't be judged is not deleted either, and its removal reports why.
		_ = d.eachOwnVolume(ctx, services, func(string, string, ...any) {}, func(v api.Volume) error {
			doomed = append(doomed, v)
			return nil
		})
	}
	losses, err := d.lossesOfDown(ctx, services, doomed)
	if err != nil || losses == nil {
		return err
	}
	backedUp := d.backedUp(services, doomed)
	if dry {
		fmt.Fprint(c.p.Stdout, c.p.ProtectionLines(api.DryRun{Unprotects: losses}))
		for _, name := range backedUp {
			fmt.Fprintf(c.p.Stdout, "Volume %s would get a last backup\n", name)
		}
		return nil
	}
	if err := c.p.AgreeTo(ctx, losses); err != nil {
		return fmt.Errorf("%s%w", d.prefix, err)
	}
	if len(backedUp) == 0 {
		return nil
	}
	return c.backUpLast(ctx, d, services, backedUp, losses.Strict)
}

// lossesOfDown returns the protections that end with some services and volumes; nil if none does.
func (d *deployed) lossesOfDown(
	ctx context.Context, services []string, doomed []api.Volume,
) (*api.Unprotection, error) {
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
		return found, nil
	}
	if found == nil {
		isStrict, err := strict.Is(ctx, d.client)
		if err != nil {
			return nil, fmt.Errorf("%s%w", d.prefix, err)
		}
		found = &api.Unprotection{Strict: isStrict}
	}
	found.Losses = append(found.Losses, deletions...)
	return found, nil
}

// backUpLast stops the services, and backs up the volumes that are about to be deleted. Their units must
// still exist, because they name the repository.
//
// After a failure it asks once more, as for any other loss: the backup was part of what the user has agreed to.
func (c *command) backUpLast(ctx context.Context, d *deployed, services, volumes []string, isStrict bool) error {
	for _, stage := range slices.Backward(d.stages(services)) {
		if err := c.stop(ctx, d, stage); err != nil {
			return err
		}
	}
	err := volumecmd.BackUp(ctx, c.p, d.client, volumes)
	if err == nil || ctx.Err() != nil {
		return err
	}
	c.p.Warn(fmt.Sprintf("the last backup has failed: %v", err))
	loss := api.Loss{Kind: unprotect.Data, Subject: volumes[0], Text: "deletes data without a last backup"}
	if err := c.p.AgreeToUnforeseen(ctx, &api.Unprotection{Losses: []api.Loss{loss}, Strict: isStrict}); err != nil {
		return fmt.Errorf("%s%w; the services are stopped, and keep their volumes", d.prefix, err)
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

// backedUp returns the names of the volumes for which a unit of these services has Backup=.
func (d *deployed) backedUp(services []string, volumes []api.Volume) (names []string) {
	for _, v := range volumes {
		backsUp := func(u api.Unit) bool { return u.BackedUp && slices.Contains(v.Backup.Units, u.Name) }
		if v.Backup != nil && slices.ContainsFunc(d.unitsOf(d.withRest(services)), backsUp) {
			names = append(names, v.Name)
		}
	}
	return names
}
