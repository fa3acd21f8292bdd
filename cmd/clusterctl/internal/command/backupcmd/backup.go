package backupcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/registry/store/snapshot"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// NewBackup builds the command backup.
func NewBackup(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "backup FILE|-",
		Short: "Save a backup of the cluster to an encrypted file, or schedule backups",
		Long: `Save everything that is needed to restore the cluster: units with their files and
history, secrets, machines, and the keys of its certificates. clusterd restore FILE does
that. Data in volumes is not part of the backup. An existing FILE is overwritten.

The file is encrypted in the format of age: with a passphrase, or for public keys, so that
a timer needs no secret. A public key is age1..., ssh-ed25519 ... or ssh-rsa ..., or a file
with such lines.

With --check, FILE is read instead: the program clusterd restores it into a scratch directory
in TMPDIR, and deletes that again. This needs no cluster and no root, and is safe on a control
machine. Name the private key with --key, unless the backup has a passphrase.

With --schedule and no FILE, the cluster saves itself and its pushed images in a restic
repository. Each --schedule replaces all earlier settings. See clusterctl help backups.

The repositories of the cluster and its volumes are verified daily, a share at a time. --verify
reads all their data now; of a damaged one, only the shares that had damage.`,
		Example: `  clusterctl backup /backup/monday
  clusterctl backup --to-key ./backup.pub ./monday
  clusterctl backup --check --key ./backup.key ./monday
  clusterctl backup --to-key "$(cat ~/.ssh/id_ed25519.pub)" - | ssh safe "cat > monday"
  clusterctl backup --schedule daily --keep daily=14 --to-key ./backup.pub`,
	}
	schedule := addScheduleFlags(cmd)
	cmd.Args = schedule.checkArgs
	keys := cmd.Flags().StringArray("to-key", nil, "a public key to encrypt the backup for, or a file with several keys")
	phrase := cmd.Flags().String("passphrase-file", "", "a file whose first line is the passphrase (default: prompt for it)")
	check := cmd.Flags().Bool("check", false, "check that FILE can be restored, in a scratch directory; --key then names its private key")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch mode, _ := schedule.mode(cmd); {
		case mode != "":
			return schedule.run(cmd.Context(), p, mode, *keys)
		case *check && len(*keys) > 0:
			return cli.UsageError("backup: --to-key is for taking a backup; with --check, name the private key: --key FILE")
		case *check:
			return checkBackup(cmd.Context(), p, args[0], p.Connection.Key, *phrase)
		}
		recipients, err := recipients(cmd.Context(), p, *keys, *phrase)
		if err != nil {
			return err
		}
		name := args[0]
		if name == "-" {
			if output.IsTerminal(os.Stdout) {
				return cli.UsageError("backup: standard output is a terminal; name a file, or write to a pipe")
			}
			name = "/dev/stdout"
		}
		before, err := os.Stat(name)
		replaces := err == nil && args[0] != "-" && before.Mode().IsRegular()
		c, err := backUp(cmd.Context(), p, name, recipients)
		if err != nil {
			return fmt.Errorf("backup %s: %w", args[0], err)
		}
		if replaces {
			p.Note("clusterctl: note: %s already existed, and is overwritten", name)
		}
		p.Report.Set(fileResult{Cluster: c.ID, File: args[0], Records: len(c.Records)})
		p.Note("Cluster %s saved in %s, with %d records; to restore it: clusterd restore", c.ID, args[0], len(c.Records))
		return nil
	}
	return cmd
}

// checkBackup replaces this process with clusterd, which has etcd's server in it. So signals
// reach the program that has to delete the scratch directory.
func checkBackup(ctx context.Context, p *cli.Program, file, key, phraseFile string) error {
	if runtime.GOOS != "linux" {
		return cli.LinuxOnly("backup --check")
	}
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("backup --check: %w", err)
	}
	clusterd, err := exec.LookPath(filepath.Join(filepath.Dir(self), "clusterd"))
	if err != nil {
		clusterd, err = exec.LookPath("clusterd")
	}
	if err != nil {
		return fmt.Errorf("backup --check: it needs the program clusterd, which is neither in %s nor in PATH; install clusterd here (it need not run), or check the file on a machine of the cluster", filepath.Dir(self))
	}
	if file == "-" {
		file = "/dev/stdin"
	}
	argv := []string{"clusterd", "restore", "--check", "--key=" + key, "--passphrase-file=" + phraseFile, "--", file}
	if p.PrintsReport() {
		return checkInChild(ctx, p, clusterd, argv[1:], file)
	}
	err = syscall.Exec(clusterd, argv, os.Environ())
	return fmt.Errorf("backup --check: run %s: %w", clusterd, err)
}

// checkInChild keeps this process, which has a report to print after clusterd's check.
func checkInChild(ctx context.Context, p *cli.Program, clusterd string, args []string, file string) error {
	check := exec.CommandContext(ctx, clusterd, args...)
	check.Stdin = os.Stdin
	check.Stdout = p.Stderr
	check.Stderr = p.Stderr
	check.Cancel = func() error { return check.Process.Signal(syscall.SIGTERM) } // so that it cleans up
	err := check.Run()
	p.Report.Set(checkResult{File: file, Restorable: err == nil})
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
		return cli.ExitStatus(exit.ExitCode())
	}
	if err != nil {
		return fmt.Errorf("backup --check: run %s: %w", clusterd, err)
	}
	return nil
}

// recipients are those that can open the file.
func recipients(ctx context.Context, p *cli.Program, keys []string, phraseFile string) ([]age.Recipient, error) {
	switch {
	case len(keys) > 0 && phraseFile != "":
		return nil, cli.UsageError("backup: --to-key and --passphrase-file can't be combined; choose one")
	case len(keys) > 0:
		all, err := publicKeys(keys)
		if err != nil {
			return nil, err
		}
		return backup.ParseRecipients(all...)
	}
	phrase, err := passphrase(ctx, p, phraseFile)
	if err != nil {
		return nil, err
	}
	r, err := age.NewScryptRecipient(phrase)
	return []age.Recipient{r}, err
}

// passphrase is the first line of a file, or what is typed.
func passphrase(ctx context.Context, p *cli.Program, file string) (string, error) {
	if file == "" {
		if !output.IsTerminal(os.Stdin) {
			return "", cli.UsageError("backup: there is no terminal to ask for a passphrase; name a public key with --to-key, or --passphrase-file")
		}
		text, err := p.ReadPassword(ctx, "Passphrase: ")
		return string(text), err
	}
	phrase, err := prompt.FirstLine(ctx, file)
	if err != nil && ctx.Err() == nil {
		err = cli.UsageError("backup: --passphrase-file=%s: %v", file, cli.FileError(err))
	}
	return phrase, err
}

// publicKeys reads the values of --to-key.
func publicKeys(values []string) (all []string, _ error) {
	for _, value := range values {
		found, err := readRecipients(value)
		if err != nil {
			return nil, cli.UsageError("backup: --to-key=%s: %v", value, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// readRecipients reads a public key, or a file with one in each line.
func readRecipients(text string) ([]string, error) {
	if _, err := backup.ParseRecipients(text); err == nil {
		return []string{text}, nil
	}
	content, err := smallfile.ReadText(text)
	if _, missing := os.Stat(text); err != nil && missing == nil {
		return nil, cli.FileError(err)
	}
	if err != nil {
		return nil, fmt.Errorf("it is neither a public key (age1..., ssh-ed25519 ..., ssh-rsa ...) nor a file of public keys")
	}
	var all []string
	for i, line := range strings.Split(string(bytes.TrimSpace(content)), "\n") {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if _, err := backup.ParseRecipients(line); err != nil {
			return nil, fmt.Errorf("line %d is not a public key (age1..., ssh-ed25519 ..., ssh-rsa ...)", i+1)
		}
		all = append(all, line)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("the file has no public key")
	}
	return all, nil
}

func backUp(ctx context.Context, p *cli.Program, name string, to []age.Recipient) (c backup.Cluster, err error) {
	client, err := p.Client()
	if err != nil {
		return c, err
	}
	return c, p.WriteFile(ctx, name, func(file *os.File) error {
		from, into := io.Pipe()
		go func() { into.CloseWithError(client.Backup(ctx, into)) }()
		defer from.Close()
		c, err = backup.Seal(file, from, to...)
		return err
	})
}

// NewSnapshot builds the command snapshot.
func NewSnapshot(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot FILE",
		Short: "Save the state of the cluster, to look at it later with --snapshot",
		Long: `Save the present state of the cluster to a file: machines, units with their files, and
where they are.

With --snapshot FILE, read-only commands answer from that file, on any machine and without
a cluster. The file has no tokens and no secrets, but everything that is in unit files.
It can't restore a cluster: use clusterctl backup for that.`,
		Example: `  clusterctl snapshot friday.snapshot
  clusterctl simulate --lose m2 --snapshot friday.snapshot
  clusterctl explain web --snapshot friday.snapshot`,
		Args: oneFile(),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := save(cmd.Context(), p, args[0])
			if err != nil {
				return fmt.Errorf("snapshot %s: %w", args[0], err)
			}
			p.Report.Set(fileResult{Cluster: c.ID, File: args[0], Records: len(c.Records)})
			out := p.Stdout
			if cli.IsSpecialFile(args[0]) {
				out = p.Stderr // the file may be standard output
			}
			_, err = fmt.Fprintf(out, "Cluster %s saved in %s, with %d records\n", c.ID, args[0], len(c.Records))
			return err
		},
	}
}

// save writes the cluster to a file.
func save(ctx context.Context, p *cli.Program, name string) (c snapshot.Cluster, err error) {
	client, err := p.Client()
	if err != nil {
		return c, err
	}
	return c, p.WriteFile(ctx, name, func(file *os.File) error {
		if err := client.Snapshot(ctx, file); err != nil {
			return err
		}
		if _, err := file.Seek(0, 0); err != nil {
			return err
		}
		c, err = snapshot.Read(file)
		return err
	})
}

// oneFile wants exactly one argument.
func oneFile() cobra.PositionalArgs {
	return cli.ArgsBetween(1, 1, func(n int) string { return fmt.Sprintf("%d files given", n) })
}
