package volumecmd

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/registry/api"
)

func newVolumeBackup(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup NAME",
		Short: "Back up a volume now, and wait for the result",
		Long: `Send a snapshot of a volume to its restic repository, with the other volumes of its unit. The
unit must have Backup= in [X-Cluster], and keeps running.`,
		Example: "  clusterctl volume backup ledger",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	var request api.BackupRequest
	cmd.Flags().BoolVar(&request.Supersede, "supersede", false, "go on although the repository's latest backup is of another volume with this name")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		made, err := api.BackUpVolumeCall.At(args[0]).Do(cmd.Context(), client, request)
		if err != nil {
			return fmt.Errorf("volume backup %s: %w", args[0], err)
		}
		for _, b := range made.Backups {
			fmt.Fprintf(p.Stdout, "Volume %s backed up as %.8s\n", b.Volume, b.ID)
		}
		return nil
	})
	return cmd
}

func newVolumeRestoreBackup(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore NAME --from-backup",
		Short: "Fill a volume from a backup",
		Long: `Fill a volume from its latest backup. Its unit must have Backup= in [X-Cluster], and be loaded
but not running. If the restore fails, the volume stays as it was.`,
		Example: "  clusterctl volume restore ledger --from-backup --replace",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	var request api.BackupRestore
	fromBackup := cmd.Flags().Bool("from-backup", false, "take the data from the volume's restic repository")
	cmd.Flags().StringVar(&request.ID, "backup-id", "", "with --from-backup: restic's ID of the backup (default: the latest)")
	cmd.Flags().BoolVar(&request.Replace, "replace", false, "with --from-backup: discard the content of a volume that is not empty")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		if !*fromBackup {
			return cli.UsageError("volume restore %s: no source is given; add --from-backup", args[0])
		}
		return restoreFromBackup(cmd.Context(), p, client, args[0], request)
	})
	return cmd
}

func restoreFromBackup(ctx context.Context, p *cli.Program, client *api.Client, name string, request api.BackupRestore) error {
	from, err := api.RestoreBackupCall.At(name).Do(ctx, client, request)
	if err != nil {
		return fmt.Errorf("volume restore %s: %w", name, err)
	}
	fmt.Fprintf(p.Stdout, "Volume %s restored from backup %.8s of %s\n", name, from.ID, output.LocalTime(from.Time, time.DateTime))
	return nil
}
