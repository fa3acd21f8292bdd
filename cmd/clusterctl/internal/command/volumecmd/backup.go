package volumecmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

const takeOverQuestion = "A take-over makes this cluster's data the latest backup, which restores then use. " +
	"If the cluster that made the earlier backups still runs, its backups are refused from then on. Take over?"

func newVolumeBackup(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup {NAME... | --all}",
		Short: "Back up volumes now, and wait for the result",
		Long: `Send a snapshot of a volume to its restic repository, with the other volumes of its unit and
of its application. All snapshots are taken first, and count as one backup. The units must have
Backup= in [X-Cluster], and keep running. --take-over leaves out the rest of the application.

It exits with 1 if a volume that was asked for has failed. Another of its application causes a
warning.`,
		Example: "  clusterctl volume backup ledger",
		Args:    cli.CheckArgs(cobra.ArbitraryArgs),
	}
	var request api.BackupRequest
	cmd.Flags().BoolVar(&request.Supersede, "supersede", false, "go on although the repository's latest backup is of another volume with this name")
	cmd.Flags().BoolVar(&request.TakeOver, "take-over", false, "continue the backups of another cluster, which is gone; not for a drill")
	cmd.Flags().BoolVar(&request.NewRepository, "new-repository", false, "create or accept a repository in place of the one that has the earlier backups")
	all := cmd.Flags().Bool("all", false, "back up every volume whose unit has Backup=")
	yes := cmd.Flags().BoolP("yes", "y", false, "don't ask before --take-over")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		switch {
		case *all == (len(args) > 0):
			return cli.UsageError("volume backup: give either names of volumes or --all")
		case len(args) != 1 && request.Supersede:
			return cli.UsageError("volume backup: --supersede is for one volume; give its name")
		case request.TakeOver && !*yes:
			if err := p.Confirm(cmd.Context(), "volume backup", takeOverQuestion); err != nil {
				return err
			}
		}
		if *all {
			return backUpAll(cmd.Context(), p, client, request)
		}
		return backUpEach(cmd.Context(), p, client, args, request)
	})
	return cmd
}

// backUpEach leaves out the volumes that were backed up with an earlier one, and goes on after a failure.
func backUpEach(
	ctx context.Context, p *cli.Program, client *api.Client, volumes []string, request api.BackupRequest,
) (failed error) {
	done := map[string]bool{}
	for _, volume := range volumes {
		if done[volume] {
			continue
		}
		done[volume] = true
		made, err := backUp(ctx, p, client, volume, request)
		failed = errors.Join(failed, err)
		if ctx.Err() != nil {
			return cmp.Or(failed, ctx.Err())
		}
		for _, b := range made {
			done[b.Volume] = true
		}
	}
	return failed
}

func backUp(
	ctx context.Context, p *cli.Program, client *api.Client, volume string, request api.BackupRequest,
) ([]api.VolumeBackup, error) {
	request.Attempt = rand.Text()
	call := rpc.Of(api.BackUpVolumeCall.At(volume))
	made, err := awaitBackups(p, func() (api.VolumeBackups, error) { return rpc.Do(ctx, client, call, request) })
	if err != nil {
		return nil, fmt.Errorf("volume backup %s: %w", volume, err)
	}
	return made, nil
}

// awaitBackups repeats a call until its backups are complete, and prints their progress and the result.
func awaitBackups(p *cli.Program, ask func() (api.VolumeBackups, error)) ([]api.VolumeBackup, error) {
	made, err := ask()
	var log progressLog
	for ; err == nil && made.UnderWay; made, err = ask() {
		var lines []string
		for _, now := range made.Progress {
			read := phrase.Size(uint64(now.Bytes))
			total := phrase.Size(uint64(now.Of))
			lines = append(lines, fmt.Sprintf("Volume %s: %s of %s read", now.Volume, read, total))
		}
		log.print(p, lines...)
	}
	if err != nil {
		return nil, err
	}
	for _, b := range made.Backups {
		p.Report.Changed(cli.Change{
			Kind: "volume", Name: b.Volume, Action: "back-up", Details: backupDetails{ID: b.ID, Time: b.Time},
		})
		fmt.Fprintf(p.Stdout, "Volume %s backed up as %.8s\n", b.Volume, b.ID)
	}
	if made.Warning != "" {
		p.Note("clusterctl: warning: %s", made.Warning)
	}
	return made.Backups, nil
}

// backUpAll asks once for volumes that are backed up together, and goes on after a failure.
func backUpAll(ctx context.Context, p *cli.Program, client *api.Client, request api.BackupRequest) error {
	list, err := client.Volumes(ctx)
	if err != nil {
		return fmt.Errorf("volume backup: %w", err)
	}
	units, err := client.Units(ctx)
	if err != nil {
		return fmt.Errorf("volume backup: %w", err)
	}
	var volumes []string
	asked := map[string]bool{}
	for _, v := range list.Volumes {
		if v.Backup == nil || v.Replication == nil || len(v.Units) == 0 {
			continue
		}
		isBackedUp := slices.ContainsFunc(units.Units, func(u api.Unit) bool { return u.BackedUp && slices.Contains(v.Backup.Units, u.Name) })
		if isBackedUp && !asked[v.Replication.Dataset] {
			asked[v.Replication.Dataset] = true
			volumes = append(volumes, v.Name)
		}
	}
	if len(asked) == 0 {
		return cli.Failure(api.ExitUnknown, "volume backup: no volume of a unit has Backup=; see clusterctl volume list")
	}
	return backUpEach(ctx, p, client, volumes, request)
}

func newVolumeCheck(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check NAME",
		Short: "Test a volume's latest backup by starting its unit on it",
		Long: `Restore the latest backup beside the volume, and start its unit a second time on it, without a
network. The unit itself keeps running. A container must become healthy. A plain service must
start, and keep running for 10 s.

It exits with 1 if the volume has files and its backup has none, or if the second instance fails,
or is not ready in time.`,
		Example: "  clusterctl volume check ledger",
		Args:    cli.CheckArgs(cobra.ExactArgs(1)),
	}
	var request api.BackupCheck
	cmd.Flags().DurationVar(&request.Timeout, "timeout", 2*time.Minute, "how long the unit may take to become ready, after the restore")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) (err error) {
		request.Attempt = rand.Text()
		result := api.BackupChecked{UnderWay: true}
		for result.UnderWay {
			if result, err = api.CheckBackupCall.At(args[0]).Do(cmd.Context(), client, request); err != nil {
				return fmt.Errorf("volume check %s: %w", args[0], err)
			}
		}
		p.Report.Set(checkResult{Check: result})
		for _, b := range result.Backups {
			fmt.Fprintf(p.Stdout, "Volume %s: backup %.8s of %s\n", b.Volume, b.ID, output.LocalTime(b.Time, time.DateTime))
		}
		for _, volume := range result.Empty {
			fmt.Fprintf(p.Stdout, "Volume %s: no backup; empty in the check\n", volume)
		}
		if result.NoFiles {
			p.Warn("the volume " + args[0] + " and its backup have no files; check where the program writes its data")
		}
		if result.Failure != "" {
			fmt.Fprint(p.Stderr, output.PrintableLines(result.Output))
			return cli.Failure(api.ExitFailed, "volume check %s: %s on the backup: %s", args[0], result.Unit, result.Failure)
		}
		verdict := "is healthy"
		if result.OnlyStarted {
			verdict = "starts"
		}
		fmt.Fprintf(p.Stdout, "Unit %s %s on the backup\n", result.Unit, verdict)
		return nil
	})
	return cmd
}
