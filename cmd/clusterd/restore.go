package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/agent/imagecache/peers"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/restore"
	"github.com/clusterd/clusterd/cmd/internal/backupkey"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
)

func restoreCommand(o *options, stdout, stderr io.Writer) *cobra.Command {
	key := backupkey.Source{Stderr: stderr}
	r := restore.Request{Stdout: stdout, Stderr: stderr}
	var yes, check, forClient bool
	cmd := &cobra.Command{
		Use:   "restore FILE",
		Short: "restore a lost cluster on this machine, from a backup",
		Long: `Use restore when all control machines are lost. While one is left, use clusterd recover.

restore makes this machine the first control machine of the cluster that clusterctl
backup saved in FILE. This machine must be in no cluster. Other machines that are up find
it by themselves, and become control machines as before.

No unit stops. Units that run and are not in the backup continue; clusterctl adopt adds
them to the cluster again. Jobs and timers may repeat their work; the plan names them,
and shows the flag that leaves them stopped.

With --repository it restores a scheduled backup, with its pushed images. If none of the
cluster's machines answers, their units start here. See clusterctl help recovery.

With --check it restores into a scratch directory in TMPDIR and deletes that again. This
works on any machine, without root, and changes nothing.`,
		Example: `  clusterd restore --key /root/backup.key /mnt/monday && systemctl enable --now clusterd
  clusterd restore --passphrase-file /root/phrase /mnt/monday
  clusterd restore --key backup.key --repository backup.env`,
		Args: usage(cobra.ExactArgs(1)),
	}
	cmd.Flags().StringVar(&key.KeyFile, "key", "", "the private key that decrypts the backup: an age key file, or an ssh key")
	cmd.Flags().StringVar(&key.PassphraseFile, "passphrase-file", "", "a file whose first line is the passphrase of the key, or else of the backup (default: prompt for it)")
	cmd.Flags().BoolVar(&check, "check", false, "only check that the backup can be restored, in a scratch directory")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.Flags().BoolVar(&r.Repository, "repository", false, "FILE has the address and the password of a restic repository, as the secret backup does")
	cmd.Flags().StringVar(&r.BackupID, "backup-id", "", "with --repository: the backup to restore (default: the latest)")
	cmd.Flags().BoolVar(&r.AllowMissingImages, "allow-missing-images", false, "with --repository: go on if a pushed image can't be restored")
	cmd.Flags().BoolVar(&r.Drill, "drill", false, "restore a separate copy of the cluster, which leaves the real one alone")
	cmd.Flags().StringSliceVar(&r.LeaveStopped, "leave-stopped", nil, "units that are not to start; patterns such as '*.timer' are allowed")
	cmd.Flags().BoolVar(&forClient, siterestore.Flag, false, "answer a request of clusterctl machine add --restore")
	cmd.Flags().Lookup(siterestore.Flag).Hidden = true
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ctx := cmd.Context()
		if r.File = args[0]; check {
			err := openBackup(ctx, key, &r)
			if err == nil {
				err = r.Check(ctx)
			}
			if err != nil {
				return fmt.Errorf("check backup %s: %w", r.File, err)
			}
			return nil
		}
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		r.ReceiveImage = func(ctx context.Context, name string, parcel io.Reader) error {
			return peers.NewTool(c.NsrunPath)(ctx, parcel, nil, "for-clusterd", "receive", name)
		}
		if forClient {
			return r.Serve(ctx, c.Config, os.Stdin, stdout)
		}
		if err := openBackup(ctx, key, &r); err != nil {
			return fmt.Errorf("restore %s: %w", r.File, err)
		}
		if err := r.Run(ctx, c.Config, func() error { return agreed(ctx, stdout, yes) }); err != nil {
			return fmt.Errorf("restore: %w", err)
		}
		noteMissingUnits(stdout, unitPath)
		return nil
	}
	return cmd
}

func recoverCommand(o *options, stdout io.Writer) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "continue with this control machine alone, when most of them are lost",
		Long: `Use recover when most control machines are permanently lost. Until then the cluster runs
its units, but accepts no changes. recover makes this control machine the only one, with
the data that it has. Stop clusterd here first. It also works on the second of two machines,
which keeps a copy of the cluster store; the control machine must be off.

No unit stops. The other machines find this one by themselves, and become control
machines as before. So do lost machines that come back after all.`,
		Example: "  systemctl stop clusterd && clusterd recover && systemctl start clusterd",
		Args:    usage(cobra.NoArgs),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.RunE = o.configured(func(cmd *cobra.Command, c *sourced, _ []string) error {
		if err := restore.Recover(cmd.Context(), c.Config, stdout, func() error { return agreed(cmd.Context(), stdout, yes) }); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	})
	return cmd
}

// agreed asks on a terminal; elsewhere --yes is required.
func agreed(ctx context.Context, stdout io.Writer, yes bool) error {
	if yes {
		return nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return usageError{errors.New("there is no terminal to ask for confirmation; read what it would do, then add --yes")}
	}
	yes, err := prompt.Confirm(ctx, stdout, "Do that?")
	if err != nil || yes {
		return err
	}
	return errors.New("nothing is changed")
}

// openBackup reads a backup into memory.
func openBackup(ctx context.Context, k backupkey.Source, r *restore.Request) error {
	switch {
	case !r.Repository && (r.BackupID != "" || r.AllowMissingImages):
		return usageError{errors.New("--backup-id and --allow-missing-images are for a repository; add --repository")}
	case r.Repository && k.KeyFile == "":
		return usageError{errors.New("a scheduled backup is encrypted for a key; name the private one: --key FILE")}
	}
	key, err := k.Read(ctx)
	if err != nil {
		return cmp.Or(ctx.Err(), error(usageError{err}))
	}
	return r.Open(ctx, key.Identities)
}
