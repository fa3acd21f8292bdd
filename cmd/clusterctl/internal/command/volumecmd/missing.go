package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// RestoreMissing is restore --all for the volumes whose data no machine has. It may be repeated.
func RestoreMissing(ctx context.Context, p *cli.Program, client *api.Client) error {
	plan, isMissing, err := planAll(ctx, p, client)
	if err != nil {
		return err
	}
	var wanted []volumecalls.Application
	for _, a := range plan.Applications {
		if a.NeverBackedUp {
			p.Warn(inWords(a.Name) + " has never been backed up, so none of its volumes is restored")
			continue
		}
		a.Backups = slices.DeleteFunc(a.Backups, func(b volumecalls.Backup) bool { return !isMissing(b) })
		if len(a.Backups) > 0 || a.Failure != "" {
			wanted = append(wanted, a)
		}
	}
	why := "machine add --restore"
	m := &applicationRestore{p: p, client: client, why: &why, wait: await.Flags{Timeout: defaultTimeout}}
	m.isForNewSite = true
	possible, refused := m.show(volumecalls.RestorePlan{Applications: wanted})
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
			name := inWords(a.Name)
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
) (plan volumecalls.RestorePlan, isMissing func(volumecalls.Backup) bool, _ error) {
	restored, err := awaitOperations(ctx, p, client)
	if err != nil {
		return plan, nil, err
	}
	held, err := heldVolumes(ctx, client, restored)
	if err != nil {
		return plan, nil, err
	}
	isMissing = func(b volumecalls.Backup) bool { return b.LostOn != "" || slices.Contains(held, b.Volume) }
	plan, err = planRestore(ctx, p, client, "restore", volumecalls.RestoreQuery{All: true, MayBeEmpty: true})
	return plan, isMissing, err
}

// awaitOperations waits for the restores that an interrupted command has begun, and returns the volumes
// of all that have succeeded. One that fails leaves its volumes missing, and so is repeated.
func awaitOperations(ctx context.Context, p *cli.Program, client *api.Client) (restored []string, _ error) {
	list, err := rpc.Do(ctx, client, volumecalls.ListOperationsCall, api.None{})
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	for _, o := range list.Operations {
		w := watcher{p: p, client: client, verb: "restore", now: o}
		if !o.Ended() {
			p.Note("Waiting for the %s", o.Title)
			if err := w.until(ctx, volumecalls.Operation.Ended); err != nil {
				return nil, err
			}
		}
		for _, part := range w.now.Parts {
			if w.now.Phase == volumecalls.PhaseDone && len(part.Backups) > 0 {
				restored = append(restored, part.Volumes...)
			}
		}
	}
	return restored, nil
}

// heldVolumes returns the empty volumes whose units wait for a restore. A primary reports the end of a
// hold only after the restore has ended, so it gets some time for the restored ones. That time is limited,
// because a restore may be from before the site was lost.
func heldVolumes(ctx context.Context, client *api.Client, restored []string) ([]string, error) {
	const reportMax = 20 * time.Second
	const askEvery = 250 * time.Millisecond
	deadline := time.Now().Add(reportMax)
	for {
		data, err := client.DataProblems(ctx, "")
		if err != nil {
			return nil, err
		}
		var held []string
		for _, s := range data.Backups {
			if s.Held {
				held = append(held, s.Volume)
			}
		}
		mayBeStale := slices.ContainsFunc(held, func(volume string) bool { return slices.Contains(restored, volume) })
		if !mayBeStale || time.Now().After(deadline) {
			return held, nil
		}
		backoff.Sleep(ctx, askEvery)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
}

// inWords turns the arguments that select a restore, such as "--set shop", into a name for a sentence.
func inWords(arguments string) string {
	if name, isApplication := strings.CutPrefix(arguments, "--set "); isApplication {
		return "application " + name
	}
	return arguments
}
