package volumecmd

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

func backupColumns(full bool) []output.Column[backupcalls.Backup] {
	type backup = backupcalls.Backup
	return []output.Column[backup]{
		{Name: "id", Cell: func(b backup) string {
			if full {
				return b.ID
			}
			return fmt.Sprintf("%.8s", b.ID)
		}},
		{Name: "volume", Cell: func(b backup) string { return b.Volume }},
		{Name: "time", Cell: func(b backup) string { return output.LocalTime(b.Instant, time.DateTime) }},
		{Name: "age", Cell: func(b backup) string { return phrase.Age(time.Since(b.Instant)) }},
		{Name: "size", Cell: func(b backup) string {
			if b.Bytes <= 0 {
				return "-"
			}
			return phrase.Size(uint64(b.Bytes))
		}},
		{Name: "secret", Cell: func(b backup) string { return b.Secret }},
		{Name: "cluster", Cell: func(b backup) string { return b.Cluster }},
	}
}

func newVolumeBackups(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backups [NAME]",
		Short: "List the backups of a volume, or of all",
		Long: `List the backups that the repositories have, each volume's oldest first. The volume need not exist: on
a new cluster, the secret is enough.

The volume's primary reads the repository, or else a standby or a control machine. The exit code
is 1 if a repository can't be read.`,
		Example: "  clusterctl volume backups ledger\n  clusterctl volume backups --secret offsite",
		Args:    cli.CheckArgs(cobra.MaximumNArgs(1)),
	}
	secret := cmd.Flags().String("secret", "", "the secret that describes the repository; by default those that units name, or else backup")
	machine := cmd.Flags().String("machine", "", "the machine that gets the secret, and reads the repository")
	flags := output.AddTableFlags(cmd, backupColumns, "id", "volume", "time", "age", "size")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, args []string) error {
		volume := cmp.Or(args...)
		list, err := rpc.Do(cmd.Context(), client, rpc.With(rpc.With(rpc.With(backupcalls.ListCall, "volume", volume),
			"secret", *secret), "machine", *machine), api.None{})
		if err != nil {
			return fmt.Errorf("volume backups: %w", err)
		}
		if err := output.PrintList(p.Stdout, flags, backupColumns, list.Backups, list.Backups); err != nil {
			return err
		}
		for i, b := range list.Backups {
			if isLatest := i+1 == len(list.Backups) || list.Backups[i+1].Volume != b.Volume; isLatest {
				p.WarnEach(backupcalls.OmissionNotes(b.Volume, b.ID, b.Tags))
			}
		}
		if len(list.Missing) > 0 {
			return cli.Failure(api.ExitFailed, "volume backups: the list is incomplete: %s", strings.Join(list.Missing, "\n"))
		}
		if len(list.Backups) == 0 {
			p.Note("No backups of %s; for another repository, add --secret", cmp.Or(volume, "volumes"))
		}
		return nil
	})
	return cmd
}
