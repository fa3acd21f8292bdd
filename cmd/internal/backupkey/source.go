package backupkey

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/internal/prompt"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Source is the flags --key and --passphrase-file.
type Source struct {
	KeyFile        string    // a private key; empty: the backup has a passphrase
	PassphraseFile string    // the passphrase of the key, or else of the backup; empty: it is asked for
	Stderr         io.Writer // where it is asked for
}

// Key opens a backup.
type Key struct {
	Identities []age.Identity
	Text       []byte // of the key's file
	Passphrase string // empty: none was needed
}

// Read asks for a passphrase only if one is needed.
func (k Source) Read(ctx context.Context) (key Key, err error) {
	if k.KeyFile == "" {
		key.Passphrase, err = k.passphrase(ctx, "Passphrase of the backup (for a key, use --key): ",
			"give the backup's key or passphrase: --key FILE, or --passphrase-file FILE")
		if err != nil {
			return key, err
		}
		one, err := age.NewScryptIdentity(key.Passphrase)
		key.Identities = []age.Identity{one}
		return key, err
	}
	key.Text, err = prompt.Interruptible(ctx, func() ([]byte, error) { return smallfile.Read(k.KeyFile) })
	if err != nil {
		return key, fmt.Errorf("--key: %w", err)
	}
	key.Identities, err = backup.ParseKey(key.Text, func() (_ string, err error) {
		key.Passphrase, err = k.passphrase(ctx, "Passphrase of "+k.KeyFile+": ",
			"the key has a passphrase, and there is no terminal to ask for it; add --passphrase-file FILE")
		return key.Passphrase, err
	})
	if err != nil {
		return key, fmt.Errorf("--key=%s: %w", k.KeyFile, err)
	}
	return key, nil
}

// passphrase reads the file, or asks the question. missing is the error if neither is possible.
func (k Source) passphrase(ctx context.Context, question, missing string) (string, error) {
	if k.PassphraseFile != "" {
		phrase, err := prompt.FirstLine(ctx, k.PassphraseFile)
		if err != nil {
			return "", fmt.Errorf("--passphrase-file: %w", err)
		}
		return phrase, nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return "", errors.New(missing)
	}
	typed, err := prompt.Hidden(ctx, k.Stderr, question)
	if err == nil && len(typed) == 0 {
		err = errors.New("nothing was typed")
	}
	return string(typed), err
}
