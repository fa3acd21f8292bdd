package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumeop"
)

// RestoreMissing is restore --all for the volumes whose data no machine has. It may be repeated.
func RestoreMissing(ctx context.Context, p *cli.Program, client *api.Client) error {
	if err := awaitOperations(ctx, p, client); err != nil {
		return err
	}
	plan, isMissing, err := planAll(ctx, p, client)
	if err != nil {
		return err
	}
	var wanted []volumeop.Application
	for _, a := range plan.Applications {
		if a.NeverBackedUp {
			p.Warn(strings.TrimPrefix(a.Name, "--") + " has never been backed up, so none of its volumes is restored")
			continue
		}
		a.Backups = slices.DeleteFunc(a.Backups, func(b volumeop.Backup) bool { return !isMissing(b) })
		if len(a.Backups) > 0 || a.Failure != "" {
			wanted = append(wanted, a)
		}
	}
	why := "machine add --restore"
	m := &applicationRestore{p: p, client: client, why: &why, wait: await.Flags{Timeout: defaultTimeout}, takesOver: true}
	possible, refused := m.show(volumeop.RestorePlan{Applications: wanted})
	return errors.Join(m.restore(ctx, possible), refused)
}

// TakeOverRestored continues the backups of the volumes that have their data again.
func TakeOverRestored(ctx context.Context, p *cli.Program, client *api.Client) error {
	plan, isMissing, err := planAll(ctx, p, client)
	if err != nil {
		return err
	}
	var volumes []string
	var unplanned error
	for _, a := range plan.Applications {
		if a.Failure != "" && !a.NeverBackedUp {
			name := strings.TrimPrefix(a.Name, "--")
			unplanned = errors.Join(unplanned, cli.Failure(a.Exit, "continue the backups of %s: %s", name, a.Failure))
		}
		for _, b := range a.Backups {
			if a.Foreign && !isMissing(b) {
				volumes = append(volumes, b.Volume)
			}
		}
	}
	return errors.Join(backUpEach(ctx, p, client, volumes, api.BackupRequest{TakeOver: true}), unplanned)
}

// planAll returns the plan of restore --all, which is empty if no volume has backups.
func planAll(
	ctx context.Context, p *cli.Program, client *api.Client,
) (plan volumeop.RestorePlan, isMissing func(volumeop.Backup) bool, _ error) {
	data, err := client.DataProblems(ctx, "")
	if err != nil {
		return plan, nil, err
	}
	isMissing = func(b volumeop.Backup) bool {
		isHeld := func(s api.BackupStatus) bool { return s.Volume == b.Volume && s.Held }
		return b.LostOn != "" || slices.ContainsFunc(data.Backups, isHeld)
	}
	plan, err = planRestore(ctx, p, client, "restore", volumeop.RestoreQuery{All: true, MayBeEmpty: true})
	return plan, isMissing, err
}

// awaitOperations waits for the restores that an interrupted command has begun. One that fails leaves
// its volumes missing, and so is repeated.
func awaitOperations(ctx context.Context, p *cli.Program, client *api.Client) error {
	list, err := volumeop.ListCall.Do(ctx, client, api.None{})
	if err != nil {
		return fmt.Errorf("restore: %w", err)
	}
	for _, o := range slices.DeleteFunc(list.Operations, volumeop.Operation.Ended) {
		p.Note("Waiting for the %s", o.Title)
		w := watcher{p: p, client: client, verb: "restore", now: o}
		if err := w.until(ctx, volumeop.Operation.Ended); err != nil {
			return err
		}
	}
	return nil
}
