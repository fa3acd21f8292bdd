package newsite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/cmd/prompt"
	"github.com/clusterd/clusterd/cmd/siterestore"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/smallfile"
)

// Flags are --restore, and the flags that depend on it.
type Flags struct {
	set                     *pflag.FlagSet
	repositoryFile, keyFile string
	request                 siterestore.Request
}

// AddFlags adds the flags to a command's.
func AddFlags(set *pflag.FlagSet) *Flags {
	f := &Flags{set: set}
	r := &f.request
	set.StringVar(&f.repositoryFile, "restore", "", "restore a lost cluster and its data, from the repository that this `file` describes")
	set.StringVar(&f.keyFile, "key", "", "with --restore: the `file` with the private key of the cluster's backups; otherwise that of --cert")
	set.StringVar(&r.BackupID, "backup-id", "", "with --restore: the cluster's backup (default: the latest)")
	set.StringSliceVar(&r.LeaveStopped, "leave-stopped", nil, "with --restore: units that are not to start, such as '*.timer'")
	set.BoolVar(&r.AllowMissingImages, "allow-missing-images", false, "with --restore: go on if a pushed image can't be restored")
	return f
}

// Read returns nil without --restore. It asks for the key's passphrase, if that has one.
func (f *Flags) Read(ctx context.Context, stderr io.Writer) (_ *siterestore.Request, err error) {
	if !f.set.Changed("restore") {
		return nil, f.checkUnused()
	}
	if f.keyFile == "" {
		return nil, errors.New("the cluster's backup is encrypted for a key; name the private one: --key FILE")
	}
	r := f.request
	r.Repository, err = readFile(ctx, f.repositoryFile)
	if err != nil {
		return nil, fmt.Errorf("--restore: %w", err)
	}
	r.Key, err = readFile(ctx, f.keyFile)
	if err != nil {
		return nil, fmt.Errorf("--key: %w", err)
	}
	_, err = backup.ParseKey(r.Key, func() (string, error) {
		if !output.IsTerminal(os.Stdin) {
			return "", errors.New("it has a passphrase, and there is no terminal to ask for it; use a terminal, or a copy of the key without one")
		}
		typed, err := prompt.Hidden(ctx, stderr, "Passphrase of "+f.keyFile+": ")
		r.Passphrase = string(typed)
		return r.Passphrase, err
	})
	if err != nil {
		return nil, fmt.Errorf("--key=%s: %w", f.keyFile, err)
	}
	return &r, nil
}

func (f *Flags) checkUnused() error {
	for _, name := range []string{"backup-id", "leave-stopped", "allow-missing-images"} {
		if f.set.Changed(name) {
			return fmt.Errorf("--%s is for a restore; add --restore FILE", name)
		}
	}
	return nil
}

// KeyFile is the value of --key. Without --restore, that flag has the meaning that it has for all commands.
func (f *Flags) KeyFile() string { return f.keyFile }

func readFile(ctx context.Context, name string) ([]byte, error) {
	text, err := prompt.Interruptible(ctx, func() ([]byte, error) { return smallfile.Read(name) })
	if err == nil && len(text) == 0 {
		return nil, fmt.Errorf("%s is empty", name)
	}
	return text, err
}
