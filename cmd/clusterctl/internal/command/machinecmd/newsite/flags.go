package newsite

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/cmd/internal/backupkey"
	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Flags are --restore, and the flags that depend on it.
type Flags struct {
	set            *pflag.FlagSet
	repositoryFile string
	key            backupkey.Source
	request        siterestore.Request
}

// AddFlags adds the flags to a command's.
func AddFlags(set *pflag.FlagSet) *Flags {
	f := &Flags{set: set}
	r := &f.request
	set.StringVar(&f.repositoryFile, "restore", "", "restore a lost cluster and its data, from the repository that this `file` describes")
	set.StringVar(&f.key.KeyFile, "key", "", "with --restore: the `file` with the private key of the cluster's backups; otherwise that of --cert")
	set.StringVar(&f.key.PassphraseFile, "passphrase-file", "", "with --restore: a `file` with the key's passphrase (default: prompt for it)")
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
	if f.key.KeyFile == "" {
		return nil, errors.New("the cluster's backup is encrypted for a key; name the private one: --key FILE")
	}
	r := f.request
	r.Repository, err = readFile(ctx, f.repositoryFile)
	if err != nil {
		return nil, fmt.Errorf("--restore: %w", err)
	}
	f.key.Stderr = stderr
	key, err := f.key.Read(ctx)
	r.Key = key.Text
	r.Passphrase = key.Passphrase
	return &r, err
}

func (f *Flags) checkUnused() error {
	for _, name := range []string{"passphrase-file", "backup-id", "leave-stopped", "allow-missing-images"} {
		if f.set.Changed(name) {
			return fmt.Errorf("--%s is for a restore; add --restore FILE", name)
		}
	}
	return nil
}

// KeyFile is the value of --key. Without --restore, that flag has the meaning that it has for all commands.
func (f *Flags) KeyFile() string { return f.key.KeyFile }

func readFile(ctx context.Context, name string) ([]byte, error) {
	text, err := prompt.Interruptible(ctx, func() ([]byte, error) { return smallfile.Read(name) })
	if err == nil && len(text) == 0 {
		return nil, fmt.Errorf("%s is empty", name)
	}
	return text, err
}
