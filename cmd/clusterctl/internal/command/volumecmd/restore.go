package volumecmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/volume/history"
)

func newVolumeRestore(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore NAME... {--at TIME|SNAPSHOT | --from-backup}",
		Short: "Restore volumes from a snapshot or a backup",
		Long: `Give volumes the content of a snapshot. Their present state is kept as another snapshot.
Several volumes must be ones that are replicated together. List all volumes of a unit, or name
the others with --leave-out.

No unit may use the volumes meanwhile; --stop stops the units, and starts them again even if
the restore fails. It goes on if the command is interrupted; volume cancel undoes it.

With --from-backup, the volumes are filled from their latest backups, or the newest until --at.
Their unit must have Backup= in [X-Cluster], and be loaded or running. For a whole application, see
clusterctl restore.`,
		Example: "  clusterctl volume restore ledger --at now --stop\n  clusterctl volume restore pgdata wal --at '2026-12-24 03:00' --stop\n  clusterctl volume restore ledger --from-backup --replace",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
	}
	m := volumeRestore{wait: &await.Flags{}}
	flags := cmd.Flags()
	at := flags.String("at", "", "a snapshot's name, or a time such as 03:00 or -1h for the newest snapshot until then")
	flags.BoolVar(&m.request.Stop, "stop", false, "stop the units that use the volumes, and start them again afterwards")
	flags.DurationVar(&m.wait.Timeout, "timeout", defaultTimeout, "how long units may take to stop, and to start again")
	var backup api.BackupRestore
	fromBackup := flags.Bool("from-backup", false, "take the data from the volume's restic repository")
	flags.StringVar(&backup.ID, "backup-id", "", "with --from-backup: restic's ID of the backup (default: the latest)")
	flags.BoolVar(&backup.Replace, "replace", false, "with --from-backup: replace the content of a volume that is not empty")
	addLeaveOut(cmd, &m.request.LeaveOut)
	dry := cli.AddDryRun(cmd)
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) (err error) {
		w := watcher{p: p, client: client, verb: "volume restore", wait: m.wait, report: func(part volumecalls.Part) { printRestored(p, part) }}
		w.dryRun = *dry
		switch {
		case backup.ID != "" && *at != "":
			return cli.UsageError("volume restore: give --at or --backup-id, not both")
		case *fromBackup:
			backup.LeaveOut = m.request.LeaveOut
			return w.restoreFromBackups(cmd.Context(), volumecalls.OperationRequest{Volumes: args, Stop: m.request.Stop, Backup: &backup}, *at)
		case backup.ID != "" || backup.Replace:
			return cli.UsageError("volume restore: --backup-id and --replace are for backups; add --from-backup")
		}
		m.client, m.request.Volumes = client, cli.Unique(args, func(name string) string { return name })
		if m.request.Snapshot, err = m.snapshotAt(cmd.Context(), *at); err != nil {
			return err
		}
		return w.run(cmd.Context(), volumecalls.OperationRequest{Stop: m.request.Stop,
			Restores: []api.VolumeRestore{m.request}})
	})
	return cmd
}

func addLeaveOut(cmd *cobra.Command, names *[]string) {
	cmd.Flags().StringSliceVar(names, "leave-out", nil, "the other `volumes` of the same units, which keep their present data")
}

type volumeRestore struct {
	client  *api.Client
	wait    *await.Flags
	request api.VolumeRestore
}

// snapshotAt returns the name of the snapshot that --at means.
func (m *volumeRestore) snapshotAt(ctx context.Context, text string) (string, error) {
	volume := m.request.Volumes[0]
	_, isName := history.Path(text)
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

// restoreFromBackups leaves the choice of a single volume's backup to its primary.
func (w *watcher) restoreFromBackups(ctx context.Context, r volumecalls.OperationRequest, atText string) error {
	at, err := backupMoment(w.verb, atText)
	if err != nil {
		return err
	}
	if r.Backup.ID != "" || len(r.Volumes) == 1 && at.IsZero() {
		w.report = func(part volumecalls.Part) { // there is no plan that could warn
			printRestored(w.p, part)
			for _, b := range part.Backups {
				w.p.WarnEach(backupcalls.OmissionNotes(b.Of, b.ID, b.Tags))
			}
		}
		return w.run(ctx, r)
	}
	query := volumecalls.RestoreQuery{Volumes: r.Volumes, At: at, LeaveOut: r.Backup.LeaveOut}
	plan, err := planRestore(ctx, w.p, w.client, w.verb, query)
	if err != nil {
		return err
	}
	for _, a := range plan.Applications {
		if a.Failure != "" {
			return cli.Failure(a.Exit, "%s: %s", w.verb, a.Failure)
		}
		w.p.WarnEach(a.Notes)
		r.Volumes, r.Backups, w.noted = nil, append(r.Backups, a.Backups...), a.Notes
	}
	return w.run(ctx, r)
}

func printRestored(p *cli.Program, part volumecalls.Part) {
	reportPart(p, "restore", part, "")
	if len(part.Backups) == 0 {
		fmt.Fprintf(p.Stdout, "Volume %s restored from %s\nThe state before is kept as %s\n", strings.Join(part.Volumes, ", "), part.Source, part.Kept)
	}
	for _, b := range part.Backups {
		fmt.Fprintf(p.Stdout, "Volume %s restored from %s\n", b.Volume, describeBackup(b))
	}
}
