package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

func restoreCommand(o *options, stdout, stderr io.Writer) *cobra.Command {
	key := backupKey{stderr: stderr}
	var yes, check bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "restore a lost cluster on this machine, from a backup",
		Long: `Use restore when all control machines are lost. While one is left, use clusterd recover.

restore makes this machine the first control machine of the cluster that clusterctl
backup saved in FILE. This machine must be in no cluster. Other machines that are up find
it by themselves, and become control machines as before.

No unit stops. Units that run and are not in the backup continue; clusterctl adopt adds
them to the cluster again.

With --check it restores into a scratch directory in TMPDIR and deletes that again. This
works on any machine, without root, and changes nothing.`,
		Example: `  clusterd restore --key /root/backup.key /mnt/monday && systemctl enable --now clusterd
  clusterd restore --passphrase-file /root/phrase /mnt/monday`,
		Args: usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().StringVar(&key.keyFile, "key", "", "the private key that opens it: an age key file, or an ssh key")
	cmd.Flags().StringVar(&key.phraseFile, "passphrase-file", "", "a file whose first line is the passphrase of the key, or else of the backup (default: asked for)")
	cmd.Flags().BoolVar(&check, "check", false, "only prove that it restores, in a scratch directory")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if check {
			saved, err := key.open(cmd.Context(), args[0])
			if err == nil {
				err = node.CheckRestore(cmd.Context(), saved, stdout, stderr)
			}
			if err != nil {
				return fmt.Errorf("check backup %s: %w", args[0], err)
			}
			return nil
		}
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		saved, err := key.open(cmd.Context(), args[0])
		if err != nil {
			return fmt.Errorf("restore %s: %w", args[0], err)
		}
		id, err := node.NewMember(c.Config, false)
		if err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		fmt.Fprintf(stdout, "This machine, %s at %s, becomes the only control machine of cluster %s, as it was at %s (%d records).\nAll its former control machines must be off, or lost.\n",
			id.Machine.Short(), id.Address, saved.ID, saved.Taken.Local().Format(time.DateTime), len(saved.Records))
		if err := agreed(cmd.Context(), stdout, yes); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		if err := node.Restore(cmd.Context(), c.DataDir, c.MemberConfig(id, "", nil), id, saved, time.Now()); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		fmt.Fprintf(stdout, "cluster %s is restored here\n  start it:             systemctl enable --now clusterd\n  its other machines:   find this one by themselves, if they are up; nothing is to be done there\n  what isn't in it:     clusterctl list-units names it as unclaimed; clusterctl adopt keeps it\n  destroyed since:      starts again, and so may what was stopped; destroy or stop it again\n  people revoked since: have their rights again until a machine that remembers becomes a control machine; to be sure: clusterctl operator revoke NAME\n", saved.ID)
		noteMissingUnits(stdout, unitPath)
		node.NoteQuota(stderr, c.Config, saved)
		return nil
	}
	return cmd
}
