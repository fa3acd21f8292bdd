package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"filippo.io/age"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/prompt"
	"github.com/clusterd/clusterd/registry/backup"
	"github.com/clusterd/clusterd/registry/smallfile"
)

// backupKey is what the user names to open a backup.
type backupKey struct {
	keyFile    string    // a private key; empty: the backup has a passphrase
	phraseFile string    // the passphrase of the key, or else of the backup; empty: it is asked for
	stderr     io.Writer // where it is asked for
}

// open reads a backup into memory.
func (k backupKey) open(ctx context.Context, name string) (backup.Cluster, error) {
	identities, err := k.identities(ctx)
	if ctx.Err() != nil {
		return backup.Cluster{}, ctx.Err()
	}
	if err != nil {
		return backup.Cluster{}, usageError{err}
	}
	return prompt.Interruptible(ctx, func() (backup.Cluster, error) {
		file, err := os.Open(name)
		if err != nil {
			return backup.Cluster{}, err
		}
		defer file.Close()
		return backup.Open(file, identities...)
	})
}

func (k backupKey) identities(ctx context.Context) ([]age.Identity, error) {
	if k.keyFile == "" {
		phrase, err := k.passphrase(ctx, "Passphrase of the backup (for a key, use --key): ", "name what opens the backup: --key FILE, or --passphrase-file FILE")
		if err != nil {
			return nil, err
		}
		one, err := age.NewScryptIdentity(phrase)
		return []age.Identity{one}, err
	}
	text, err := prompt.Interruptible(ctx, func() ([]byte, error) { return smallfile.Read(k.keyFile) })
	if err != nil {
		return nil, fmt.Errorf("--key: %w", err)
	}
	all, err := backup.ParseKey(text, func() (string, error) {
		return k.passphrase(ctx, "Passphrase of "+k.keyFile+": ", "the key has a passphrase, and there is no terminal to ask for it; add --passphrase-file FILE")
	})
	if err != nil {
		return nil, fmt.Errorf("--key=%s: %w", k.keyFile, err)
	}
	return all, nil
}

// passphrase reads the file, or asks the question. missing is the error if neither is possible.
func (k backupKey) passphrase(ctx context.Context, question, missing string) (string, error) {
	if k.phraseFile != "" {
		phrase, err := prompt.FirstLine(ctx, k.phraseFile)
		if err != nil {
			return "", fmt.Errorf("--passphrase-file: %w", err)
		}
		return phrase, nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return "", errors.New(missing)
	}
	typed, err := prompt.Hidden(ctx, k.stderr, question)
	if err == nil && len(typed) == 0 {
		err = errors.New("nothing was typed")
	}
	return string(typed), err
}
