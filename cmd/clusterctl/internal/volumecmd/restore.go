package volumecmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/unitcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/history"
	"github.com/clusterd/clusterd/unit"
)

func newVolumeRestore(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore NAME... {--at TIME|SNAPSHOT | --from-backup}",
		Short: "Restore volumes from a snapshot or a backup",
		Long: `Give volumes the content of a snapshot. Their present state is kept as another snapshot.
Several volumes must be ones that are replicated together.

No unit may use the volumes meanwhile; --stop stops the units, and starts them again even if
the restore fails.

With --from-backup, one volume is filled from its latest backup. Its unit must have Backup= in
[X-Cluster], and be loaded but not running.`,
		Example: "  clusterctl volume restore ledger --at now --stop\n  clusterctl volume restore pgdata wal --at '2026-12-24 03:00' --stop\n  clusterctl volume restore ledger --from-backup --replace",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
	}
	m := volumeRestore{p: p, wait: &await.Flags{}}
	flags := cmd.Flags()
	at := flags.String("at", "", "a snapshot's name, or a time such as 03:00 or -1h for the newest snapshot until then")
	flags.BoolVar(&m.request.Stop, "stop", false, "stop the units that use the volumes, and start them again afterwards")
	flags.DurationVar(&m.wait.Timeout, "timeout", 5*time.Minute, "how long units may take to stop, and to start again")
	var backup api.BackupRestore
	fromBackup := flags.Bool("from-backup", false, "take the data from the volume's restic repository")
	flags.StringVar(&backup.ID, "backup-id", "", "with --from-backup: restic's ID of the backup (default: the latest)")
	flags.BoolVar(&backup.Replace, "replace", false, "with --from-backup: replace the content of a volume that is not empty")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) (err error) {
		switch {
		case *fromBackup && (*at != "" || m.request.Stop || len(args) > 1):
			return cli.UsageError("volume restore: --from-backup takes one volume, and neither --at nor --stop; stop the unit first, and choose a backup with --backup-id")
		case *fromBackup:
			return restoreFromBackup(cmd.Context(), p, client, args[0], backup)
		case backup.ID != "" || backup.Replace:
			return cli.UsageError("volume restore: --backup-id and --replace are for backups; add --from-backup")
		}
		m.client, m.request.Volumes = client, cli.Unique(args, func(name string) string { return name })
		if m.request.Snapshot, err = m.snapshotAt(cmd.Context(), *at); err != nil {
			return err
		}
		return m.run(cmd.Context())
	})
	return cmd
}

type volumeRestore struct {
	p       *cli.Program
	client  *api.Client
	wait    *await.Flags
	request api.VolumeRestore
}

func (m *volumeRestore) names() string { return strings.Join(m.request.Volumes, ", ") }

// snapshotAt returns the name of the snapshot that --at means.
func (m *volumeRestore) snapshotAt(ctx context.Context, text string) (string, error) {
	volume := m.request.Volumes[0]
	_, isName := history.Parse(text)
	at, isTime := journalcmd.Moment(text, time.Now())
	if !isName && !isTime {
		return "", cli.UsageError(`volume restore: --at needs a time such as 03:00, -1h or "2026-12-24 03:00", or a name from clusterctl volume snapshots %s`, volume)
	}
	if _, err := currentVolumes(ctx, m.client, "volume restore", m.request.Volumes); err != nil || isName {
		return text, err
	}
	list, err := api.VolumeSnapshotsCall.At(volume).Do(ctx, m.client, api.None{})
	if err != nil {
		return "", fmt.Errorf("volume restore: %w", err)
	}
	if len(list.Missing) > 0 { // an older snapshot must not be taken for the one that is meant
		return "", cli.Failure(api.ExitFailed, "volume restore: the newest snapshot of that time is not known: %s; give --at a name from clusterctl volume snapshots %s", strings.Join(list.Missing, "; "), volume)
	}
	s, found := history.At(output.Map(list.Snapshots, func(s api.VolumeSnapshot) history.Snapshot { return s.Snapshot }), at)
	if !found {
		return "", cli.Failure(api.ExitUnknown, "volume restore: %s has no snapshot at or before %s; see clusterctl volume snapshots %[1]s", volume, output.LocalTime(at, time.DateTime))
	}
	return s.String(), nil
}

func (m *volumeRestore) run(ctx context.Context) error {
	plan, err := api.PlanVolumeRestoreCall.At(m.request.Volumes[0]).Do(ctx, m.client, m.request)
	if err != nil {
		return fmt.Errorf("volume restore: %w", err)
	}
	if err = m.change(ctx, "stop", api.TargetLoaded, plan.Stop); err == nil {
		err = m.restore(ctx)
	}
	// Each volume is whole in any case, so its units can run.
	return errors.Join(err, m.change(context.WithoutCancel(ctx), "start", api.TargetLaunched, plan.Stop))
}

// restore returns once the volumes have the snapshot's content.
func (m *volumeRestore) restore(ctx context.Context) error {
	m.request.ID = rand.Text()
	for {
		switch state, err := api.RestoreVolumeCall.At(m.request.Volumes[0]).Do(ctx, m.client, m.request); {
		case err != nil && ctx.Err() != nil:
			return cli.Failure(api.ExitCanceled, "volume restore: interrupted; %s was restored only if clusterctl volume snapshots lists a new %s snapshot", m.names(), history.BeforeRestore)
		case err != nil:
			return fmt.Errorf("volume restore: %w", err)
		case state.Done:
			fmt.Fprintf(m.p.Stdout, "Volume %s restored from %s\nThe state before is kept as %s\n", m.names(), m.request.Snapshot, state.Kept)
			return nil
		}
	}
}

func (m *volumeRestore) change(ctx context.Context, verb, target string, units []unit.Name) error {
	request := api.Apply{Why: "restore of volume " + m.names()}
	request.Changes = output.Map(units, func(name unit.Name) api.Change { return api.Change{Name: name, Target: target, Existing: true} })
	return unitcmd.Apply(ctx, m.p, m.client, verb, request, units, nil, m.wait)
}
